// Package webui has what the pages of the master and of the job scheduler share: the style, the libraries, the frame, the sign-in page,
// and the headers that protect them. The files in static/ need no build step. An application adds its own, beginning with app.js, and
// all are served as one folder.
//
// It imports only the standard library.
package webui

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
)

var (
	//go:embed static
	shared embed.FS
	//go:embed index.html
	indexPage string
)

// StaticPath is where the files are served.
const StaticPath = "/ui/static"

// contentPolicy lets the page run only its own scripts, keeps them from turning text into markup, and keeps the page out of
// frames. The terminal needs inline styles.
const contentPolicy = "default-src 'none'; script-src 'self' 'sha256-%s'; style-src 'self' 'unsafe-inline'; img-src 'self'; base-uri 'none'; " +
	"form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; connect-src 'self' %s"

// Client serves the embedded files. Their paths have a checksum of all of them, so browsers can keep them forever.
type Client struct {
	prefix string
	page   string
	// imports is the checksum of the import map, the only script within the page.
	imports string
	files   map[string]file
}

// file has the contents of a file. They are shared, so that strangers who read slowly cost no memory.
type file struct{ plain, zipped func() []byte }

// New returns a Client for an application whose files are in the folder "static" of own.
func New(own embed.FS) *Client {
	c := &Client{files: map[string]file{}}
	sum, preload := sha256.New(), ""
	for _, static := range []embed.FS{shared, own} {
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
	}
	c.prefix = fmt.Sprintf("%s/%x", StaticPath, sum.Sum(nil)[:6])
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

// ServePage sends the page. It may connect to its own server, and to the others.
func (c *Client) ServePage(w http.ResponseWriter, others ...string) {
	h := w.Header()
	h.Set("Content-Type", "text/html")
	h.Set("Content-Security-Policy", fmt.Sprintf(contentPolicy, c.imports, strings.Join(others, " ")))
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-cache")
	_, _ = io.WriteString(w, c.page)
}

// ServeFile sends the file at a URL's path, and reports whether there is one.
func (c *Client) ServeFile(w http.ResponseWriter, name string, zipped bool) bool {
	f, ok := c.files[strings.TrimPrefix(name, c.prefix)]
	if !ok {
		return false
	}
	h, contents := w.Header(), f.plain
	if zipped {
		h.Set("Content-Encoding", "gzip")
		contents = f.zipped
	}
	types := map[string]string{".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml", ".txt": "text/plain"}
	h.Set("Content-Type", types[path.Ext(name)]+"; charset=utf-8")
	h.Set("Content-Length", strconv.Itoa(len(contents())))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "max-age=31536000, immutable")
	h.Set("Vary", "Accept-Encoding")
	_, _ = w.Write(contents())
	return true
}
