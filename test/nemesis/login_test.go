//go:build linux

package nemesis

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	// requestTime is how long the test waits for a request to the API, and commandTime how long for a command.
	requestTime = 4 * time.Second
	commandTime = 30 * time.Second
)

// systemPath lets a command find Git.
const systemPath = "PATH=/usr/bin:/bin"

// login is a person outside the cluster. Their requests follow redirects, but are never repeated.
type login struct {
	world        *world
	name, secret string

	mu sync.Mutex
	// current is the transport for the CA that the login has last used.
	current *http.Transport
}

// trust makes all people trust the CAs in a PEM text, and no others.
func (w *world) trust(ca string) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	must(w.t, os.Rename(cluster.Write(w.t, w.dir, "ca.new", ca), filepath.Join(w.dir, "ca.pem")))
	w.roots.Store(roots)
}

func (w *world) newLogin(name, secret string) *login {
	cluster.Write(w.t, w.dir, name, secret)
	return &login{world: w, name: name, secret: secret}
}

// transport returns a new transport once the CA has changed, so that no old connection or TLS session hides a wrong certificate.
func (l *login) transport() *http.Transport {
	l.mu.Lock()
	defer l.mu.Unlock()
	if roots := l.world.roots.Load(); l.current == nil || l.current.TLSClientConfig.RootCAs != roots {
		config := &tls.Config{RootCAs: roots, ClientSessionCache: tls.NewLRUClientSessionCache(0)}
		l.current = &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: 4}
		l.world.t.Cleanup(l.current.CloseIdleConnections)
	}
	return l.current
}

// connect returns a client that finds the leading master, and repeats requests as Mezzo's commands do.
func (l *login) connect() *leader.Client {
	c, err := leader.New(leader.Config{
		Masters: l.world.allMasters(), Principal: l.name, Secret: l.secret, TLS: l.transport().TLSClientConfig.Clone(),
	})
	must(l.world.t, err)
	return c
}

// RoundTrip adds the secret, which http.Client would drop at a redirect.
func (l *login) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.SetBasicAuth(l.name, l.secret)
	return l.transport().RoundTrip(r)
}

func (l *login) send(ctx context.Context, method, url, contentType string, body []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Accept", contentType)
	return (&http.Client{Transport: l}).Do(r)
}

// call makes a request in JSON. into may be nil.
func (l *login) call(ctx context.Context, method, url string, body []byte, into any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	resp, err := l.send(ctx, method, url, "application/json", body)
	if err != nil {
		return err
	}
	answer, err := leader.Read(resp)
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal(answer, into)
}

func (l *login) get(ctx context.Context, daemon, path string, into any) error {
	return l.call(ctx, http.MethodGet, "https://"+daemon+path, nil, into)
}

func (l *login) post(ctx context.Context, daemon, path string, body any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	return l.call(ctx, http.MethodPost, "https://"+daemon+path, data, nil)
}

func (l *login) status(ctx context.Context, name string) (s api.Status, err error) {
	err = l.get(ctx, l.world.anyScheduler(), "/v1/jobs/"+name, &s)
	return s, err
}

// submit sends s with a job from testdata. It sets the job's "value" variable, so each new value creates a new version of the job.
func (l *login) submit(ctx context.Context, name string, value int64, s job.Submission) error {
	file, err := jobfile.Open(jobPath(name))
	if err != nil {
		return err
	}
	s.Jobs, err = file.Jobs(map[string]string{"value": fmt.Sprint(value)})
	if err != nil {
		return err
	}
	return l.post(ctx, l.world.anyScheduler(), "/v1/jobs", s)
}

func jobPath(name string) string { return filepath.Join("testdata", name+".hcl") }

// start runs a job from testdata, and doesn't wait for it.
func (l *login) start(name string, flags ...string) {
	l.must(append([]string{"job", "run", "--detach", jobPath(name)}, flags...)...)
}

// mezzo runs a command, and returns its standard output.
func (l *login) mezzo(ctx context.Context, args ...string) (string, error) {
	return l.mezzoWithin(ctx, commandTime, args...)
}

// mezzoWithin is like mezzo, with another time limit.
func (l *login) mezzoWithin(ctx context.Context, limit time.Duration, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := l.command(ctx, args...)
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("mezzo %s: %w: %s", strings.Join(args, " "), err, &complaint)
	}
	return string(out), err
}

// command prepares a run of mezzo.
func (l *login) command(ctx context.Context, args ...string) *exec.Cmd {
	dir := l.world.dir
	cmd := exec.CommandContext(ctx, filepath.Join(*l.world.bin.Load(), "mezzo"), args...)
	cmd.Env = []string{
		systemPath, "HOME=" + dir, "TMPDIR=" + dir, "MEZZO_MASTER=" + strings.Join(l.world.allMasters(), ","),
		"MEZZO_CA_FILE=" + filepath.Join(dir, "ca.pem"), "MEZZO_PRINCIPAL=" + l.name, "MEZZO_SECRET_FILE=" + filepath.Join(dir, l.name),
	}
	return cmd
}

// must is like mezzo, for a command that must succeed.
func (l *login) must(args ...string) string {
	l.world.t.Helper()
	out, err := l.mezzo(l.world.t.Context(), args...)
	must(l.world.t, err)
	return out
}
