// Package awkward provides fake registries and credential helpers that misbehave the way real ones do. Its servers
// listen only on loopback addresses.
package awkward

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// Quirks says how a registry misbehaves. The zero value is a well-behaved registry.
type Quirks struct {
	// Cuts[n] is the offset at which the nth layer download is reset. With KeepCutting, the last offset applies to all
	// later downloads. Each cut also expires all tokens and signed URLs.
	Cuts        []int64
	KeepCutting bool
	// Range[n] says how to treat the nth Range request for a layer: "ignore" or "refuse". Any other value honors the
	// request. The last entry applies to all later requests.
	Range []string
	// Trouble maps a kind of request to the failures that the first such requests get, in order. The kinds are "ping",
	// "token", "manifest", "config" and "layer". A failure is an HTTP status, Reset or Cut.
	Trouble map[string][]int
	// RetryAfter is the Retry-After header of the responses in Trouble.
	RetryAfter string
	// Store and Realm are the IP addresses of a separate blob store and token server. By default, the registry plays both roles.
	Store, Realm string
	// Password or IdentityToken, if set, is required to get a token. The user name that goes with Password is "user".
	Password, IdentityToken string
	// TLS gives all servers a certificate.
	TLS *tls.Config
}

// Values for Trouble that aren't HTTP statuses.
const (
	Reset = -1 // reset the connection before the response
	Cut   = -2 // reset the connection in the middle of the response body
)

// Registry serves one image under every name.
type Registry struct {
	// Host, StoreHost and RealmHost are the addresses of its servers.
	Host, StoreHost, RealmHost string
	// Sent counts the layer bytes sent. Elsewhere counts the requests to the separate blob store and token server.
	Sent, Elsewhere atomic.Int64

	t                *testing.T
	quirks           Quirks
	scheme           string
	manifest         []byte
	mediaType        string
	config           string            // the digest of the image's config
	blobs            map[string][]byte // by digest
	epoch            atomic.Int64      // tokens and signed URLs from earlier epochs have expired
	mu               sync.Mutex
	asked            map[string][]time.Time // by the keys of Trouble
	downloads, parts int                    // counts of layer downloads, and of Range requests for layers
}

// Serve starts a registry, which ends with the test.
func Serve(t *testing.T, image v1.Image, q Quirks) *Registry {
	t.Helper()
	r := &Registry{t: t, quirks: q, scheme: "http", blobs: map[string][]byte{}, asked: map[string][]time.Time{}}
	if q.TLS != nil {
		r.scheme = "https"
	}
	r.manifest, r.mediaType = must(image.RawManifest()), string(must(image.MediaType()))
	r.config = must(image.ConfigName()).String()
	r.blobs[r.config] = must(image.RawConfigFile())
	for _, l := range must(image.Layers()) {
		content := make([]byte, must(l.Size()))
		must(io.ReadFull(must(l.Compressed()), content))
		r.blobs[must(l.Digest()).String()] = content
	}
	if q.Store != "" {
		r.StoreHost = r.listen(q.Store, r.serveStore)
	}
	if q.Realm != "" {
		r.RealmHost = r.listen(q.Realm, func(w http.ResponseWriter, request *http.Request) {
			r.Elsewhere.Add(1)
			r.serveToken(w, request)
		})
	}
	r.Host = r.listen("127.0.0.1", r.serveRegistry)
	return r
}

// Name returns an image name that points to this registry.
func (r *Registry) Name() string { return r.Host + "/team/app" }

// Asked returns the arrival times of one kind of request. The kinds are the same as the keys of Quirks.Trouble.
func (r *Registry) Asked(what string) []time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.asked[what]
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (r *Registry) listen(ip string, handler http.HandlerFunc) string {
	server := &httptest.Server{
		Listener: must((&net.ListenConfig{}).Listen(r.t.Context(), "tcp", ip+":0")), TLS: r.quirks.TLS,
		Config: &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)},
	}
	server.Config.ConnState = func(c net.Conn, _ http.ConnState) {
		_ = socket(c).SetWriteBuffer(128 << 10) // keep it small: a reset discards buffered bytes that Sent has counted
	}
	if r.quirks.TLS != nil {
		server.StartTLS()
	} else {
		server.Start()
	}
	r.t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func socket(c net.Conn) *net.TCPConn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return c.(*net.TCPConn) //nolint:forcetypeassert // listen only opens TCP listeners
}

func (r *Registry) serveRegistry(w http.ResponseWriter, request *http.Request) {
	p, private := request.URL.Path, r.quirks.Password+r.quirks.IdentityToken != ""
	switch {
	case p == "/token":
		r.serveToken(w, request)
	case p == "/v2/" && r.troubled(w, "ping"):
	case private && request.Header.Get("Authorization") != "Bearer "+r.secret():
		w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer realm="%s://%s/token",service="awkward"`, r.scheme, cmp.Or(r.RealmHost, request.Host)))
		w.WriteHeader(http.StatusUnauthorized)
	case strings.Contains(p, "/manifests/") && !r.troubled(w, "manifest"):
		w.Header().Set("Content-Type", r.mediaType)
		_, _ = w.Write(r.manifest)
	case strings.Contains(p, "/blobs/") && r.StoreHost != "":
		signed := fmt.Sprintf("%s://%s/bucket/%s?signature=signed-%s", r.scheme, r.StoreHost, path.Base(p), r.secret())
		http.Redirect(w, request, signed, http.StatusTemporaryRedirect)
	case strings.Contains(p, "/blobs/"):
		r.serveBlob(w, request)
	}
}

func (r *Registry) secret() string { return fmt.Sprint("epoch-", r.epoch.Load()) }

func (r *Registry) serveToken(w http.ResponseWriter, request *http.Request) {
	user, password, _ := request.BasicAuth()
	switch q := r.quirks; {
	case r.troubled(w, "token"):
	case request.FormValue("scope") != "repository:team/app:pull" || request.FormValue("service") != "awkward":
		w.WriteHeader(http.StatusBadRequest)
	case q.Password != "" && user == "user" && password == q.Password:
		_, _ = fmt.Fprintf(w, `{"token": %q}`, r.secret())
	case q.IdentityToken != "" && request.PostFormValue("refresh_token") == q.IdentityToken:
		_, _ = fmt.Fprintf(w, `{"access_token": %q}`, r.secret())
	default:
		w.WriteHeader(http.StatusUnauthorized)
	}
}

// serveStore serves blobs at signed URLs. Like S3, it refuses a request that also has an Authorization header.
func (r *Registry) serveStore(w http.ResponseWriter, request *http.Request) {
	r.Elsewhere.Add(1)
	switch {
	case request.Header.Get("Authorization") != "":
		r.t.Error("the object store got the registry's Authorization")
		w.WriteHeader(http.StatusBadRequest)
	case request.URL.Query().Get("signature") != "signed-"+r.secret():
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
	default:
		r.serveBlob(w, request)
	}
}

// troubled records a request. If Quirks.Trouble lists a failure for the request, troubled responds with that failure and returns true.
func (r *Registry) troubled(w http.ResponseWriter, what string) bool {
	r.mu.Lock()
	n := len(r.asked[what])
	r.asked[what] = append(r.asked[what], time.Now())
	r.mu.Unlock()
	if n >= len(r.quirks.Trouble[what]) {
		return false
	}
	switch trouble := r.quirks.Trouble[what][n]; trouble {
	case Cut:
		w.Header().Set("Content-Length", strconv.Itoa(len(r.blobs[r.config]))) // clients check only the config's size, so use it for any response
		_, _ = io.WriteString(w, "{")
		_ = http.NewResponseController(w).Flush()
		reset(w)
	case Reset:
		reset(w)
	default:
		w.Header().Set("Retry-After", r.quirks.RetryAfter)
		w.WriteHeader(trouble)
	}
	return true
}

func reset(w http.ResponseWriter) {
	c, _, err := http.NewResponseController(w).Hijack()
	if err == nil {
		_ = socket(c).SetLinger(0)
		_ = socket(c).Close()
	}
}

func (r *Registry) serveBlob(w http.ResponseWriter, request *http.Request) {
	digest := path.Base(request.URL.Path)
	content := bytes.NewReader(r.blobs[digest])
	if digest == r.config {
		if !r.troubled(w, "config") {
			http.ServeContent(w, request, "", time.Time{}, content)
		}
		return
	}
	if r.troubled(w, "layer") {
		return
	}
	cut, ranges := r.nextDownload(request.Header.Get("Range") != "")
	switch ranges {
	case "ignore":
		request.Header.Del("Range")
	case "refuse":
		w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	// The wrapper hides ReadFrom, which would write directly to the socket and bypass Flush.
	http.ServeContent(struct{ http.ResponseWriter }{w}, request, "", time.Time{}, &cutting{ReadSeeker: content, registry: r, at: cut, w: w})
}

// nextDownload returns the next layer download's entries in Quirks.Cuts and Quirks.Range. A cut of -1 means no cut.
func (r *Registry) nextDownload(partial bool) (cut int64, ranges string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.quirks
	if cut = -1; r.downloads < len(q.Cuts) || q.KeepCutting {
		cut = q.Cuts[min(r.downloads, len(q.Cuts)-1)]
	}
	r.downloads++
	if partial && len(q.Range) > 0 {
		ranges = q.Range[min(r.parts, len(q.Range)-1)]
		r.parts++
	}
	return cut, ranges
}

// cutting reads a layer's content, and resets the connection when it reaches a given offset.
type cutting struct {
	io.ReadSeeker
	registry *Registry
	at       int64
	w        http.ResponseWriter
}

// Read implements io.Reader.
func (c *cutting) Read(p []byte) (int, error) {
	if left := c.at - must(c.Seek(0, io.SeekCurrent)); c.at >= 0 && left <= 0 {
		c.registry.epoch.Add(1)
		_ = http.NewResponseController(c.w).Flush()
		reset(c.w)
		return 0, io.ErrClosedPipe
	} else if c.at >= 0 {
		p = p[:min(int64(len(p)), left)]
	}
	n, err := c.ReadSeeker.Read(p)
	c.registry.Sent.Add(int64(n))
	return n, err
}
