// Package catalog finds packaged jobs. A catalog is a folder or an HTTP server with a file NAME.hcl for each. A server also has
// index.txt, with a name in each line. The package imports jobfile.
package catalog

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

//go:embed *.hcl
var shipped embed.FS

const maxIndex = 16 << 10

var packageName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]*$`)

// Catalog is the path of a folder, or a URL. The empty one is built in.
type Catalog string

// Names lists the packages.
func (c Catalog) Names(ctx context.Context) (names []string, _ error) {
	if c.isRemote() {
		r, err := c.open(ctx, "index.txt")
		if err != nil {
			return nil, err
		}
		defer r.Close()
		index, err := jobfile.ReadAtMost(textfile.NewReader(r), maxIndex)
		return strings.Fields(string(index)), err
	}
	files, err := fs.ReadDir(c.folder(), ".")
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), ".hcl"); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// Get reads a package.
func (c Catalog) Get(ctx context.Context, name string) (*jobfile.File, error) {
	if !packageName.MatchString(name) {
		return nil, fmt.Errorf("%q isn't the name of a package; for a file, use `mezzo job run`", name)
	}
	r, err := c.open(ctx, name+".hcl")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the catalog has no package %q; `mezzo install` lists them", name)
	} else if err != nil {
		return nil, err
	}
	defer r.Close()
	return jobfile.Read(name, r)
}

func (c Catalog) isRemote() bool { return strings.Contains(string(c), "://") }

func (c Catalog) folder() fs.FS {
	if c == "" {
		return shipped
	}
	return os.DirFS(string(c))
}

func (c Catalog) open(ctx context.Context, file string) (io.ReadCloser, error) {
	if !c.isRemote() {
		return c.folder().Open(file)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(string(c), "/")+"/"+file, nil)
	if err != nil {
		return nil, err
	}
	answer, err := (&http.Client{Timeout: 30 * time.Second}).Do(r)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode == http.StatusOK {
		return answer.Body, nil
	}
	answer.Body.Close()
	if err = errors.New(answer.Status); answer.StatusCode == http.StatusNotFound {
		err = fs.ErrNotExist
	}
	return nil, fmt.Errorf("get %s: %w", r.URL.Redacted(), err)
}
