package download

import (
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
)

// addEscapedName gives a fetched file a second name, spelled as in the URI: app+1.jar also becomes app%2B1.jar. Mesos doesn't
// decode names, so existing commands may expect either one. The second name omits the URI's query, which often holds a secret.
func addEscapedName(r Request, u fetcher.URI) {
	name, err := target(u)
	if err != nil || u.OutputFile != "" {
		return
	}
	escaped, _, _ := strings.Cut(u.Value, "#")
	escaped, _, _ = strings.Cut(escaped, "?")
	if escaped = path.Base(escaped); escaped == name || !strings.Contains(escaped, "%") || !strings.Contains(u.Value, "://") {
		return
	}
	link := func(name, escaped string) { // Link fails rather than replace an existing file
		if err := r.Sandbox.Link(name, escaped); err == nil {
			logf(r.Log, "Linked '%s' to '%s'", escaped, name)
		} else if !errors.Is(err, fs.ErrNotExist) { // a missing file is normal: the archive may have been removed
			logf(r.Log, "Not linking '%s': %v", escaped, err)
		}
	}
	link(name, escaped)
	if u.Extract && endsIn(escaped, ".gz") {
		link(strings.TrimSuffix(name, ".gz"), strings.TrimSuffix(escaped, ".gz"))
	}
}
