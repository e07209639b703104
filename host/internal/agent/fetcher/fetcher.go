// Package fetcher copies a task's URIs into its sandbox, makes them executable or unpacks them. Since whoever launches the task
// chooses the URIs, the agent doesn't fetch them itself: it sends a Job to the program mezzo-fetch, which is confined much as
// the task is. Nothing is written outside the sandbox, whatever a URI or an archive contains. Of the host, the package imports
// only plainfile and internal/sys/memory.
package fetcher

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

	"github.com/mezzo-cluster/mezzo/internal/sys/diskguard"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// Config configures a Fetcher. The zero value means the defaults.
type Config struct {
	// StallTimeout ends a download that receives nothing for this long; one minute by default.
	StallTimeout time.Duration
	// MaxBytes and MaxFiles limit what all URIs of a task together may write into its sandbox, including unpacked files;
	// 16 GiB and a million by default.
	MaxBytes int64
	MaxFiles int
	// GuardDisk stops downloads before they fill the disk.
	GuardDisk bool
	// Memory is how much memory fetching may use. The agent sets it for each job.
	Memory memory.Limit
	// SpareMemory is what the agent gives a job for a second attempt, if the task's own memory was less and not enough.
	SpareMemory memory.Limit
	// FrameworksHome is the folder that relative paths start from. If it's empty, relative paths are errors.
	FrameworksHome string
	// FilesAs, if not 0, is the user and group ID used to open the machine's files. It requires root and Linux.
	FilesAs uint32
	// Programs fetch URIs with other schemes, by scheme.
	Programs map[string]string
	// Transport sends HTTP requests; the default is a new one that takes the proxy from the environment.
	Transport http.RoundTripper `json:"-"`
	// Uploads fetches jobs' uploads. mezzo-fetch sets it, and has it trust the cluster's CA, which is in CAFile.
	Uploads http.RoundTripper `json:"-"`
	CAFile  string
	// Access is how downloads get to servers and files. The default is Machine.
	Access Access `json:"-"`
}

// Request says what to fetch and where to put it.
type Request struct {
	URIs    []URI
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

// builtIn are the schemes that need no program of the site.
var builtIn = []string{"file", "http", "https", "ftp", "ftps"}

// CheckPrograms returns an error if a site's programs can't be used.
func CheckPrograms(programs map[string]string) error {
	for scheme, program := range programs {
		if u, err := url.Parse(scheme + "://host"); err != nil || u.Scheme != scheme || slices.Contains(builtIn, scheme) {
			return fmt.Errorf("%q isn't a scheme that can have a program; a valid one is hdfs", scheme)
		}
		if !filepath.IsAbs(program) {
			return fmt.Errorf("the program for %s, %q, isn't an absolute path", scheme, program)
		}
	}
	return nil
}

// validate returns an error if a URI can't be fetched because of its form.
func (f *Fetcher) validate(u URI) error {
	parsed, err := parse(u.Value)
	if err != nil {
		return uriError(u, err)
	}
	if _, ok := f.config.Programs[parsed.Scheme]; !ok && !slices.Contains(builtIn, parsed.Scheme) && !IsUpload(u.Value) {
		known := slices.Concat(builtIn, slices.Sorted(maps.Keys(f.config.Programs)))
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

func (f *Fetcher) fetch(ctx context.Context, r Request, box *sandbox, u URI) error {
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
	if u.Extract && IsUpload(u.Value) {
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
func (f *Fetcher) open(ctx context.Context, from URI, room *room, log io.Writer) (io.ReadCloser, error) {
	if from.FD > 0 {
		logf(log, "Found it in the cache")
		return os.NewFile(uintptr(from.FD), "cache"), nil
	}
	u, err := parse(from.Value)
	if err != nil {
		return nil, err
	}
	switch u.Scheme {
	case "http", "https", uploadScheme:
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

// IsRemote reports whether a URI is valid and names something other than a file of this machine.
func IsRemote(uri string) bool {
	u, err := parse(uri)
	return err == nil && u.Scheme != "file"
}

// HasProgram reports whether one of the site's programs fetches a URI.
func (c Config) HasProgram(uri string) bool {
	u, err := parse(uri)
	return err == nil && c.Programs[u.Scheme] != ""
}

// parse parses a URI. A plain path is a file.
func parse(value string) (*url.URL, error) {
	if value == "" {
		return nil, errors.New("it is empty")
	}
	scheme, _, ok := strings.Cut(value, ":")
	if !ok || strings.Contains(scheme, "/") || filepath.IsAbs(value) {
		return &url.URL{Scheme: "file", Path: filepath.ToSlash(value)}, nil
	}
	u, err := url.Parse(value)
	if err != nil {
		if inner, ok := errors.AsType[*url.Error](err); ok {
			err = inner.Err
		}
		return nil, err
	}
	switch u.Scheme {
	case "http", "https", "ftp", "ftps":
		if u.Host == "" {
			return nil, errors.New("it names no host")
		}
	case "file":
		if u.Host != "" && u.Host != "localhost" {
			return nil, fmt.Errorf("it names the host %q, but files are read only from this machine", u.Host)
		}
		if u.Path == "" {
			return nil, errors.New("it names no file")
		}
		if filepath.VolumeName(u.Path[1:]) != "" { // file:///C:/app.zip
			u.Path = u.Path[1:]
		}
	}
	return u, nil
}

// target returns the path in the sandbox that a URI is written to.
func target(u URI) (string, error) {
	if u.OutputFile != "" {
		if !filepath.IsLocal(u.OutputFile) || path.Clean(u.OutputFile) == "." {
			return "", fmt.Errorf("output_file '%s' is not a path within the sandbox", u.OutputFile)
		}
		return path.Clean(filepath.ToSlash(u.OutputFile)), nil
	}
	parsed, err := parse(u.Value)
	if err != nil {
		return "", err
	}
	name := path.Base(parsed.Path)
	if name == "." || name == "/" || name == ".." || strings.HasSuffix(parsed.Path, "/") {
		return "", errors.New("the URI doesn't end in a file name; set output_file")
	}
	return name, nil
}

func uriError(u URI, err error) error {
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
