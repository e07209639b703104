// Package download copies a task's URIs into its sandbox, makes them executable or unpacks them. It runs in mezzo-fetch, never in the
// agent. Nothing is written outside the sandbox, whatever a URI or an archive contains.
package download

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/diskguard"
)

// Config configures a Fetcher. The zero value means the defaults.
type Config struct {
	fetcher.Config

	// Transport sends HTTP requests; the default is a new one that takes the proxy from the environment.
	Transport http.RoundTripper
	// Uploads fetches jobs' uploads. mezzo-fetch sets it, and has it trust the cluster's CA, which is in CAFile.
	Uploads http.RoundTripper
	// Access is how downloads get to servers and files. The default is Machine.
	Access Access
}

// Request says what to fetch and where to put it.
type Request struct {
	URIs    []fetcher.URI
	Sandbox *os.Root
	Log     io.Writer
}

// Fetcher fetches URIs. It's safe for concurrent use.
type Fetcher struct {
	config Config
	client *http.Client
}

// New returns a Fetcher.
func New(config Config) *Fetcher {
	if config.StallTimeout <= 0 {
		config.StallTimeout = time.Minute
	}
	if config.MaxBytes <= 0 {
		config.MaxBytes = 16 << 30
	}
	if config.MaxFiles <= 0 {
		config.MaxFiles = 1_000_000
	}
	if config.Access == nil {
		config.Access = Machine{}
	}
	if config.Transport == nil {
		config.Transport = newTransport(config)
	}
	return &Fetcher{config: config, client: &http.Client{Transport: config.Transport}}
}

// validate returns an error if a URI can't be fetched because of its form.
func (f *Fetcher) validate(u fetcher.URI) error {
	parsed, err := fetcher.ParseURI(u.Value)
	if err != nil {
		return uriError(u, err)
	}
	_, hasProgram := f.config.Programs[parsed.Scheme]
	if !hasProgram && !slices.Contains(fetcher.BuiltInSchemes, parsed.Scheme) && !fetcher.IsUpload(u.Value) {
		known := slices.Concat(fetcher.BuiltInSchemes, slices.Sorted(maps.Keys(f.config.Programs)))
		return uriError(u, fmt.Errorf("the scheme %q is not one of %s; operators can add others with fetcher_programs", parsed.Scheme, strings.Join(known, ", ")))
	}
	if _, err := target(u); err != nil {
		return uriError(u, err)
	}
	return nil
}

// Fetch fetches the request's URIs in order, and logs its progress to r.Log. An error contains the URI without its password.
func (f *Fetcher) Fetch(ctx context.Context, r Request) error {
	if r.Log == nil {
		r.Log = io.Discard
	}
	for _, u := range r.URIs {
		if err := f.validate(u); err != nil {
			logf(r.Log, "%v", err)
			return err
		}
	}
	box := &sandbox{root: r.Sandbox, room: newRoom(f.config)}
	if f.config.GuardDisk {
		folder, err := r.Sandbox.Open(".")
		if err != nil {
			return err
		}
		defer folder.Close()
		box.room.guard = diskguard.New(folder)
	}
	for _, u := range r.URIs {
		if err := f.fetch(ctx, r, box, u); err != nil {
			err = uriError(u, err)
			logf(r.Log, "%v", err)
			return err
		}
	}
	for _, u := range r.URIs { // last, so that it takes no other file's name
		addEscapedName(r, u)
	}
	return nil
}

func (f *Fetcher) fetch(ctx context.Context, r Request, box *sandbox, u fetcher.URI) error {
	name, err := target(u)
	if err != nil {
		return err
	}
	logf(r.Log, "Fetching URI '%s'", redacted(u.Value))
	source, err := f.open(ctx, u, &box.room, r.Log)
	if err != nil {
		return err
	}
	defer source.Close() //nolint:errcheck // only read from
	if u.Extract && fetcher.IsUpload(u.Value) {
		return unpackUpload(box, u.OutputFile, source)
	}
	mode := os.FileMode(0o644)
	if u.Executable {
		mode = 0o755
	}
	if err := box.write(name, source, mode); err != nil {
		return err
	}
	logf(r.Log, "Fetched '%s' to '%s'", redacted(u.Value), path.Join(r.Sandbox.Name(), name))
	if u.Executable || !u.Extract {
		return nil
	}
	done, err := unpack(box, name)
	if err != nil {
		return fmt.Errorf("extract '%s': %w", name, err)
	}
	if done && u.FD > 0 { // as in Mesos, a cached archive doesn't stay in the sandbox
		err = box.root.Remove(name)
	}
	if done {
		logf(r.Log, "Extracted '%s' into '%s'", name, r.Sandbox.Name())
	} else {
		logf(r.Log, "Not extracting '%s': its name is not that of an archive", name)
	}
	return err
}

// open opens a URI for reading.
func (f *Fetcher) open(ctx context.Context, from fetcher.URI, room *room, log io.Writer) (io.ReadCloser, error) {
	if from.FD > 0 {
		logf(log, "Found it in the cache")
		return os.NewFile(uintptr(from.FD), "cache"), nil
	}
	u, err := fetcher.ParseURI(from.Value)
	if err != nil {
		return nil, err
	}
	switch u.Scheme {
	case "http", "https", fetcher.UploadScheme:
		return f.openHTTP(ctx, u, room)
	case "ftp", "ftps":
		return f.openFTP(ctx, u)
	case "file":
	default:
		return f.openProgram(ctx, f.config.Programs[u.Scheme], from.Value, log)
	}
	name := u.Path
	if !filepath.IsAbs(name) {
		if f.config.FrameworksHome == "" {
			return nil, errors.New("a relative path needs frameworks_home to be set")
		}
		name = filepath.Join(f.config.FrameworksHome, name)
	}
	return f.config.Access.Open(name, f.config.FilesAs)
}

// target returns the path in the sandbox that a URI is written to.
func target(u fetcher.URI) (string, error) {
	if u.OutputFile != "" {
		if !filepath.IsLocal(u.OutputFile) || path.Clean(u.OutputFile) == "." {
			return "", fmt.Errorf("output_file '%s' is not a path within the sandbox", u.OutputFile)
		}
		return path.Clean(filepath.ToSlash(u.OutputFile)), nil
	}
	parsed, err := fetcher.ParseURI(u.Value)
	if err != nil {
		return "", err
	}
	name := path.Base(parsed.Path)
	if name == "." || name == "/" || name == ".." || strings.HasSuffix(parsed.Path, "/") {
		return "", errors.New("the URI doesn't end in a file name; set output_file")
	}
	return name, nil
}

func uriError(u fetcher.URI, err error) error {
	return fmt.Errorf("fetch URI '%s': %w", redacted(u.Value), err)
}

// redacted returns a URI without its password.
func redacted(value string) string {
	if u, err := url.Parse(value); err == nil {
		return u.Redacted()
	}
	if _, rest, ok := strings.Cut(value, "@"); ok {
		return "(unreadable)@" + rest
	}
	return value
}

func logf(w io.Writer, format string, arguments ...any) {
	_, _ = fmt.Fprintf(w, time.Now().Format("0102 15:04:05.000000")+" fetcher: "+format+"\n", arguments...)
}
