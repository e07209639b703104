package jobfile

import (
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func inUTF16(text string) string {
	encoded, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	return encoded
}

func TestFileFromWindowsGivesTheSameJob(t *testing.T) {
	t.Parallel()
	unix := withCommand("<<-END\n  if true; then\n    echo é ${\"\\r\\n\"}\n  fi\n  END")
	want, err := read(unix)
	if err != nil {
		t.Fatal(err)
	}
	windows := strings.ReplaceAll(unix, "\n", "\r\n")
	for _, text := range []string{windows, "\ufeff" + windows, inUTF16(windows)} {
		if got, err := read(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
}

func TestLimitsApplyToUTF16(t *testing.T) {
	t.Parallel()
	if _, err := read(inUTF16(withCommand(strings.Repeat("(", maxDepth)))); err == nil || !strings.Contains(err.Error(), "levels") {
		t.Errorf("got %v", err)
	}
}

func TestSpaceBeforeALongScript(t *testing.T) {
	t.Parallel()
	_, err := read(withCommand("<<END \n" + strings.Repeat("ls -l /tmp\n", maxOperators) + "END"))
	if err == nil || !strings.Contains(err.Error(), "test.hcl:3,") || !strings.Contains(err.Error(), "not even a space") {
		t.Errorf("got %v", err)
	}
}
