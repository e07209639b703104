//go:build unix

package containerizer

import (
	"slices"
	"testing"
)

// Isolators' folders are appended to search path variables, whether or not those variables are already set.
func TestWithFolders(t *testing.T) {
	t.Parallel()
	got := WithFolders([]string{"OWN=/a:/bb", "EMPTY=", "THERE=/b:/a", "OTHER=1"},
		[]string{"OWN=/b", "OWN=/c", "OWN=", "EMPTY=/b", "THERE=/b", "UNSET=/b", "UNSET=/b"})
	if want := []string{"OWN=/a:/bb:/b:/c", "EMPTY=/b", "THERE=/b:/a", "OTHER=1", "UNSET=/b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
