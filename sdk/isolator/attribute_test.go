package isolator_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func TestParseAttributes(t *testing.T) {
	t.Parallel()
	got, err := isolator.Contribution{Attributes: map[string]string{"model": "x1", "memory": "512"}}.ParseAttributes()
	if err != nil || fmt.Sprint(got) != "[memory:512 model:x1]" {
		t.Errorf("got %v, %v", got, err)
	}
	for name, value := range map[string]string{"": "x", "empty": "", "set": "{a}", "long": strings.Repeat("x", isolator.MaxAttribute+1)} {
		if _, err := (isolator.Contribution{Attributes: map[string]string{name: value}}).ParseAttributes(); err == nil {
			t.Errorf("the attribute %q is accepted", name)
		}
	}
}
