package policydiff

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

func TestSplit(t *testing.T) {
	t.Parallel()
	const a, cut = `{"a":"}\"{"}`, "the entry is cut off"
	packed := gzipped(a + "\n" + a + "\n")
	for log, want := range map[string]string{
		"":                                      "",
		"\ufeff" + a + "\r\n\r\n" + a:           "1 A|3 A|",
		a + "\n" + `{"a":"x`:                    "1 A|2 " + cut + "|",
		`{"a":{` + "\n" + a:                     "1 " + cut + "|2 A|",
		"{\n" + a:                               "1 " + cut + "|2 A|",
		"[INFO] x\n\x00\x00\n" + a:              "1 not a JSON object|2 not a JSON object|3 A|",
		"[" + a + "," + a + "][]\n[" + a + "]":  "1 A|1 A|2 A|",
		"[" + a + ",":                           "1 A|1 the array is cut off|",
		"[" + a + ",\n[" + a + "]":              "1 A|1 the array is cut off|2 A|",
		"[" + a + `,{"a` + "\n" + a:             "1 A|1 " + cut + "|2 A|",
		"[\n  {\n    \"a\": {\n  }\n  }\n]\n":   `2 {    "a": {  }  }|`,
		gzipped("["+a+"]") + gzipped("["+a+"]"): "1 A|1 A|",
		packed[:len(packed)-4]:                  "1 A|2 A|3 the gzip data is damaged, and the rest is lost: unexpected EOF|",
	} {
		got := ""
		err := split(strings.NewReader(log), func(line int, entry []byte, problem string) {
			got += fmt.Sprintf("%d %s%s|", line, strings.ReplaceAll(string(entry), a, "A"), problem)
		}, func() error { return nil })
		if err != nil || got != want {
			t.Errorf("%q: got %q, %v, want %q", log, got, err, want)
		}
	}
}

func TestLaunchNeedsOneWay(t *testing.T) {
	t.Parallel()
	found := []authorizer.Difference{{}, {Change: authorizer.NewlyDenied}, {Change: authorizer.Uncertain}}
	for _, c := range []struct {
		ways [][]int
		want string
	}{
		{[][]int{{1}, {0}}, ""}, {[][]int{{0, 1}}, "denied"}, {[][]int{{1, 2}}, "denied"}, {[][]int{{1}, {0, 2}}, "uncertain"}, {nil, "uncertain"},
	} {
		if got, _ := verdict(c.ways, found); got.Change != c.want {
			t.Errorf("%v: got %q, want %q", c.ways, got.Change, c.want)
		}
	}
}
