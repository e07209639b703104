//go:build unix

package containerizer

import (
	"slices"
	"testing"
)

// Isolators add folders to search paths, whoever has set those.
func TestWithFolders(t *testing.T) {
	t.Parallel()
	got := WithFolders([]string{"OWN=/a:/bb", "EMPTY=", "THERE=/b:/a", "OTHER=1"},
		[]string{"OWN=/b", "OWN=/c", "OWN=", "EMPTY=/b", "THERE=/b", "UNSET=/b", "UNSET=/b"})
	if want := []string{"OWN=/a:/bb:/b:/c", "EMPTY=/b", "THERE=/b:/a", "OTHER=1", "UNSET=/b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
