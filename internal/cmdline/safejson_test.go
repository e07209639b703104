package cmdline

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode"

	"pgregory.net/rapid"
)

// What is printed as JSON is the same value, and nothing in it reaches the terminal as a command.
func TestPrint(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		in := rapid.String().Draw(t, "name")
		var out bytes.Buffer
		if err := PrintJSON(&out, map[string]string{"name": in}); err != nil {
			t.Fatal(err)
		}
		if strings.ContainsFunc(out.String(), func(r rune) bool { return r != '\n' && !unicode.IsGraphic(r) }) {
			t.Fatalf("%q has control characters", out.String())
		}
		var back map[string]string
		if err := json.Unmarshal(out.Bytes(), &back); err != nil || back["name"] != in {
			t.Fatalf("%q came back as %q: %v", in, back["name"], err)
		}
	})
}
