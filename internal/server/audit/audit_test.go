package audit

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestAuditOfOddText(t *testing.T) {
	t.Parallel()
	for id, want := range map[string]string{
		"web.1-a_b:c": "web.1-a_b:c", "a of framework b": `"a of framework b"`, "a,b": `"a,b"`, `"`: `"\""`, "a\n": `"a\n"`, "\u202e": `"\u202e"`, "": `""`,
	} {
		if got := ID(id); got != want {
			t.Errorf("%q is written as %s, not %s", id, got, want)
		}
	}
	var out bytes.Buffer
	long := strings.Repeat("é", 1<<20)
	NewAuditor(slog.New(slog.NewTextHandler(&out, nil))).Record(t.Context(), Entry{Object: "task " + ID(long), Denied: long})
	if n := out.Len(); n > 3*maxText {
		t.Errorf("a record has %d bytes", n)
	}
}
