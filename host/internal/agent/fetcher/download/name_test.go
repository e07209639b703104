package download_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
)

// Commands that were written for Mesos expect a downloaded file's name to keep the URI's percent-escapes.
func TestEscapedNames(t *testing.T) {
	t.Parallel()
	base := server(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, ".gz") {
			_, _ = io.WriteString(w, r.URL.Path)
			return
		}
		packed := gzip.NewWriter(w)
		_, _ = io.WriteString(packed, "plain")
		_ = packed.Close()
	})
	long := strings.Repeat("é", 100) // once escaped, this is too long for a file name
	for name, c := range map[string]struct {
		uris []fetcher.URI
		want map[string]string
	}{
		"both names":  {[]fetcher.URI{{Value: "/app%2B1.jar?key=a/b"}}, map[string]string{"app+1.jar": "/app+1.jar", "app%2B1.jar": "/app+1.jar"}},
		"slash":       {[]fetcher.URI{{Value: "/..%2Fa"}}, map[string]string{"a": "/../a", "..%2Fa": "/../a"}},
		"output_file": {[]fetcher.URI{{Value: "/a%20b", OutputFile: "c"}}, map[string]string{"c": "/a b"}},
		"taken":       {[]fetcher.URI{{Value: "/x", OutputFile: "a%20b"}, {Value: "/a%20b"}}, map[string]string{"a b": "/a b", "a%20b": "/x"}},
		"too long":    {[]fetcher.URI{{Value: "/" + url.PathEscape(long)}}, map[string]string{long: "/" + long}},
		"compressed":  {[]fetcher.URI{{Value: "/a%20b.gz", Extract: true}}, map[string]string{"a b": "plain", "a%20b": "plain"}},
	} {
		for i := range c.uris {
			c.uris[i].Value = base + c.uris[i].Value
		}
		sandbox, log := t.TempDir(), new(bytes.Buffer)
		err := download.New(download.Config{}).Fetch(t.Context(), download.Request{URIs: c.uris, Sandbox: opened(t, sandbox), Log: log})
		got := tree(t, sandbox)
		maps.DeleteFunc(got, func(file, _ string) bool { return strings.HasSuffix(file, ".gz") })
		if err != nil || !maps.EqualFunc(got, c.want, func(file, content string) bool { return file == "-rw-r--r-- "+content }) {
			t.Errorf("%s: got %q, %v\n%s", name, got, err, log)
		}
	}
}
