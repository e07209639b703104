package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestEncodings(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ content, want string }{
		"empty":            {"", ""},
		"only a mark":      {"\ufeff", ""},
		"UTF-8":            {"\ufeffé\r\n", "é\r\n"},
		"UTF-16LE":         {"\xff\xfe\xe9\x00\n\x00\x3d\xd8\x00\xde", "é\n\U0001f600"},
		"UTF-16BE":         {"\xfe\xff\x00\xe9", "é"},
		"cut off":          {"\xff\xfea\x00b", "a\ufffd"},
		"Latin-1":          {"caf\xe9", "caf\xe9"},
		"marked Latin-1":   {"\ufeffcaf\xe9", "caf\xe9"},
		"half a mark":      {"\xef\xbb", "\xef\xbb"},
		"binary":           {"\x00\xff\xfe\x80\r\n", "\x00\xff\xfe\x80\r\n"},
		"a mark elsewhere": {"a\ufeff", "a\ufeff"},
		"long":             {"\xff\xfe" + strings.Repeat("\xac\x20", 9000), strings.Repeat("€", 9000)},
	} {
		if got := string(Decode([]byte(c.content))); got != c.want {
			t.Errorf("%s: got %.40q, want %.40q", name, got, c.want)
		}
		got, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(c.content))))
		if err != nil || string(got) != c.want {
			t.Errorf("%s from a slow pipe: got %.40q, %v", name, got, err)
		}
	}
}
