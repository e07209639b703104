//go:build linux

package lan

import (
	_ "embed"
	"fmt"
	"os"
	"path"
	"testing"
)

//go:embed testdata/checks.sh
var checks string

// Source returns lines for a script that run these files in order. A failure in one of them names the file and the line.
func Source(t testing.TB, files ...string) (script string) {
	t.Helper()
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		script += sourceCopy(file, string(text))
	}
	return script
}

// sourceCopy runs a copy of a file, since the simulated machine's mounts may hide the checkout.
func sourceCopy(file, text string) string {
	file = "/run/scripts" + path.Join("/", file)
	return fmt.Sprintf("\ninstall -D /dev/stdin %[1]q <<'END_OF_FILE'\n%[2]s\nEND_OF_FILE\nsource %[1]q\n", file, text)
}
