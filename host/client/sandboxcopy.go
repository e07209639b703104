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
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// sandboxMount is the default path of the sandbox inside a task with an image. An agent can change it with sandbox_directory.
const sandboxMount = "/mnt/mesos/sandbox"

// Agents report a file's mode with these Unix bits, even on Windows.
const (
	modeType, modeFolder, modeRegular, modeLink = 0o170000, 0o040000, 0o100000, 0o120000
	modePermissions                             = 0o777
)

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

func (p sandboxPacker) pathOf(name string) string { return p.dir + path.Join("/", p.folder, name) }

// list uses protobuf, because JSON can't carry a name that isn't UTF-8.
func (p sandboxPacker) list(ctx context.Context, name string) ([]*mesos.FileInfo, error) {
	call := &agent.Call{Type: agent.Call_LIST_FILES.Enum(), ListFiles: &agent.Call_ListFiles{Path: new(p.pathOf(name))}}
	answer, err := p.client.agentCall(ctx, AgentOf(p.task), call)
	return answer.GetListFiles().GetFileInfos(), p.describe(name, err)
}

func (p sandboxPacker) describe(name string, err error) error {
	if leader.IsStatus(err, http.StatusNotFound) {
		return fmt.Errorf("task %s has no readable file %s in its sandbox, or the sandbox was deleted: %w",
			p.task.GetTaskId().GetValue(), path.Join(p.folder, name), err)
	}
	return err
}

// find looks up the archive's top-level file or folder.
func (p sandboxPacker) find(ctx context.Context, name string) (*mesos.FileInfo, error) {
	if name == "." {
		return &mesos.FileInfo{Mode: new(uint32(modeFolder | 0o755))}, nil
	}
	files, err := p.list(ctx, ".")
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(files, func(f *mesos.FileInfo) bool { return path.Base(f.GetPath()) == name })
	if at < 0 {
		return nil, fmt.Errorf("task %s has no file %s in its sandbox", p.task.GetTaskId().GetValue(), path.Join(p.folder, name))
	}
	return files[at], nil
}

// pack adds a file or folder to the archive. It leaves out devices, pipes and sockets.
func (p sandboxPacker) pack(ctx context.Context, name string, f *mesos.FileInfo) error {
	permissions := int64(f.GetMode() & modePermissions)
	switch f.GetMode() & modeType {
	case modeFolder:
		return p.packFolder(ctx, name, permissions)
	case modeRegular:
		return p.describe(name, p.packFile(ctx, name, permissions))
	case modeLink:
		err := p.packFile(ctx, name, 0o644)
		if !leader.IsStatus(err, http.StatusNotFound) && !leader.IsStatus(err, http.StatusBadRequest) { // 400 means a link to a folder
			return err
		}
		p.leftOut(name)
	}
	return nil
}

func (p sandboxPacker) packFolder(ctx context.Context, name string, mode int64) error {
	files, err := p.list(ctx, name)
	if err != nil {
		return err
	}
	if err := p.archive.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: mode}); err != nil {
		return err
	}
	for _, f := range files {
		if err := p.pack(ctx, path.Join(name, path.Base(f.GetPath())), f); err != nil {
			return err
		}
	}
	return nil
}

func (p sandboxPacker) packFile(ctx context.Context, name string, mode int64) error {
	resp, err := p.client.sendAgent(ctx, AgentOf(p.task), leader.Request{
		Method: http.MethodGet, Path: "/files/download?path=" + url.QueryEscape(p.pathOf(name)),
		Header: http.Header{"Accept-Encoding": {"identity"}}, // to get the size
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
