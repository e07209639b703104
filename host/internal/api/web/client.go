package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

var (
	//go:embed static
	static embed.FS
	//go:embed index.html
	indexPage string
)

const staticPath = "/ui/static"

// contentPolicy lets the page run only its own scripts, keeps them from turning text into markup, and keeps the page out of
// frames. The terminal needs inline styles.
const contentPolicy = "default-src 'none'; script-src 'self' 'sha256-%s'; style-src 'self' 'unsafe-inline'; img-src 'self'; base-uri 'none'; " +
	"form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; connect-src 'self' %s"

// client serves the embedded files. Their paths have a checksum of all of them, so browsers can keep them forever.
type client struct {
	masters func() []string
	prefix  string
	page    string
	// imports is the checksum of the import map, the only script within the page.
	imports string
	files   map[string]file
}

// file has the contents of a file. They are shared, so that strangers who read slowly cost no memory.
type file struct{ plain, zipped func() []byte }

func newClient(masters func() []string) *client {
	c := &client{masters: masters, files: map[string]file{}}
	sum, preload := sha256.New(), ""
	_ = fs.WalkDir(static, "static", func(name string, _ fs.DirEntry, _ error) error { // embedded files can always be read
		read := func() []byte { data, _ := static.ReadFile(name); return data }
		if short := strings.TrimPrefix(name, "static"); path.Ext(short) != "" {
			sum.Write(read())
			c.files[short] = file{sync.OnceValue(read), sync.OnceValue(func() []byte { return zip(read()) })}
			if path.Ext(short) == ".js" && !strings.Contains(short, "xterm") {
				preload += `<link rel="modulepreload" href="STATIC` + short + "\">\n"
			}
		}
		return nil
	})
	c.prefix = fmt.Sprintf("%s/%x", staticPath, sum.Sum(nil)[:6])
	c.page = strings.ReplaceAll(strings.Replace(indexPage, "PRELOAD", preload, 1), "STATIC", c.prefix)
	imports := `{"imports": {"preact": "` + c.prefix + `/lib/preact.js"}}`
	hash := sha256.Sum256([]byte(imports))
	c.page, c.imports = strings.Replace(c.page, "IMPORTS", imports, 1), base64.StdEncoding.EncodeToString(hash[:])
	return c
}

func zip(data []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(data) // a Buffer doesn't fail
	_ = w.Close()
	return out.Bytes()
}

func (c *client) servePage(w http.ResponseWriter, _ *http.Request, _ auth.Principal) error {
	h := w.Header()
	h.Set("Content-Type", "text/html")
	h.Set("Content-Security-Policy", fmt.Sprintf(contentPolicy, c.imports, strings.Join(c.masters(), " ")))
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-cache")
	_, _ = io.WriteString(w, c.page)
	return nil
}

func (c *client) serveFile(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	f, ok := c.files[strings.TrimPrefix(r.URL.Path, c.prefix)]
	if !ok {
		return endpoint.NotFound()
	}
	h, contents := w.Header(), f.plain
	if r.Header.Get("Accept-Encoding") != "" && endpoint.Accepts(r.Header, "Accept-Encoding", "gzip") {
		h.Set("Content-Encoding", "gzip")
		contents = f.zipped
	}
	types := map[string]string{".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml", ".txt": "text/plain"}
	h.Set("Content-Type", types[path.Ext(r.URL.Path)]+"; charset=utf-8")
	h.Set("Content-Length", strconv.Itoa(len(contents())))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "max-age=31536000, immutable")
	h.Set("Vary", "Accept-Encoding")
	_, _ = w.Write(contents())
	return nil
}
