package client

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// sandboxMount is the default path of the sandbox inside a task with an image. An agent can change it with sandbox_directory.
const sandboxMount = "/mnt/mesos/sandbox"

// listed is a file in the agent's listing of a folder. Mode is in ls format, such as drwxr-xr-x.
type listed struct{ Path, Mode string }

func (l listed) is(kind string) bool { return strings.HasPrefix(l.Mode, kind) }

func (l listed) permissions() (bits int64) {
	for _, c := range l.Mode[min(1, len(l.Mode)):] {
		if bits <<= 1; c != '-' {
			bits |= 1
		}
	}
	return bits
}

// Download is like Container.Download, but the agent reads the files, so it works even if the task has ended or has no
// tar program. The from argument is a path relative to the sandbox. Agents don't report symlink targets, so a link to a
// file in the sandbox becomes a copy of that file. All other links are skipped, and are passed to the leftOut callback.
func (s *Sandbox) Download(ctx context.Context, from, to string, leftOut func(link string)) error {
	inside := from
	if rest, found := strings.CutPrefix(from+"/", sandboxMount+"/"); found {
		inside = "./" + rest
	}
	if clean := path.Clean(inside); path.IsAbs(clean) || strings.HasPrefix(clean+"/", "../") {
		return fmt.Errorf("%s is outside the sandbox, and other files can only be copied from a running task that has tar; "+
			"let the task write its results to $MESOS_SANDBOX", from)
	}
	return download(ctx, inside, to, leftOut, func(ctx context.Context, w io.Writer, folder, name string) error {
		p := sandboxPacker{s, tar.NewWriter(w), folder, leftOut}
		top, err := p.find(ctx, name)
		if err == nil {
			err = p.pack(ctx, name, top)
		}
		if err != nil {
			return err
		}
		return p.archive.Close()
	})
}

// sandboxPacker writes files from a folder of a sandbox to an archive.
type sandboxPacker struct {
	*Sandbox

	archive *tar.Writer
	folder  string
	leftOut func(link string)
}

func (p sandboxPacker) query(name string) string {
	return "?path=" + url.QueryEscape(p.dir+path.Join("/", p.folder, name))
}

func (p sandboxPacker) list(ctx context.Context, name string) (files []listed, err error) {
	err = p.client.GetJSON(ctx, AgentOf(p.task), "/files/browse"+p.query(name), &files)
	return files, p.describe(name, err)
}

func (p sandboxPacker) describe(name string, err error) error {
	if leader.IsStatus(err, http.StatusNotFound) {
		return fmt.Errorf("task %s has no readable file %s in its sandbox, or the sandbox was deleted: %w",
			p.task.GetTaskId().GetValue(), path.Join(p.folder, name), err)
	}
	return err
}

// find looks up the archive's top-level file or folder.
func (p sandboxPacker) find(ctx context.Context, name string) (listed, error) {
	if name == "." {
		return listed{Mode: "drwxr-xr-x"}, nil
	}
	files, err := p.list(ctx, ".")
	if err != nil {
		return listed{}, err
	}
	at := slices.IndexFunc(files, func(f listed) bool { return path.Base(f.Path) == name })
	if at < 0 {
		return listed{}, fmt.Errorf("task %s has no file %s in its sandbox", p.task.GetTaskId().GetValue(), path.Join(p.folder, name))
	}
	return files[at], nil
}

// pack adds a file or folder to the archive. It leaves out devices, pipes and sockets.
func (p sandboxPacker) pack(ctx context.Context, name string, f listed) error {
	switch {
	case f.is("d"):
		return p.packFolder(ctx, name, f)
	case f.is("-"):
		return p.describe(name, p.packFile(ctx, name, f.permissions()))
	case f.is("l"):
		err := p.packFile(ctx, name, 0o644)
		if !leader.IsStatus(err, http.StatusNotFound) && !leader.IsStatus(err, http.StatusBadRequest) { // 400 means a link to a folder
			return err
		}
		p.leftOut(name)
	}
	return nil
}

func (p sandboxPacker) packFolder(ctx context.Context, name string, folder listed) error {
	files, err := p.list(ctx, name)
	if err != nil {
		return err
	}
	if err := p.archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: folder.permissions()}); err != nil {
		return err
	}
	for _, f := range files {
		if err := p.pack(ctx, path.Join(name, path.Base(f.Path)), f); err != nil {
			return err
		}
	}
	return nil
}

func (p sandboxPacker) packFile(ctx context.Context, name string, mode int64) error {
	resp, err := p.client.sendAgent(ctx, AgentOf(p.task), leader.Request{
		Method: http.MethodGet, Path: "/files/download" + p.query(name), Header: http.Header{"Accept-Encoding": {"identity"}}, // to get the size
	})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		_, err := leader.Read(resp)
		return err
	}
	if err := p.archive.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: resp.ContentLength}); err != nil {
		return err
	}
	if _, err := io.Copy(p.archive, resp.Body); err != nil {
		return fmt.Errorf("copy %s: %w", name, err)
	}
	return nil
}
