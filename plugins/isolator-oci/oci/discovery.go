//go:build linux

package oci

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/replace"
	"github.com/mezzo-cluster/mezzo/plugins/internal/resolver"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Recover recovers containers, and resumes serving their DNS resolvers; see isolator.Cleaner.
func (i *Isolator) Recover(ctx context.Context, r isolator.RecoverRequest) ([]isolator.Container, error) {
	i.names.Resume()
	return i.Keeper.Recover(ctx, r)
}

// UpdateDocuments implements document.Reader. It makes the containers' resolvers follow the masters.
func (i *Isolator) UpdateDocuments(ctx context.Context, u document.Update) error {
	i.names.UpdateDocuments(ctx, u)
	return nil
}

// networkKind says where a container's network namespace comes from.
type networkKind int

const (
	inheritedNetwork networkKind = iota // the machine's network, or a parent container's network that no isolator set up
	emptyNetwork                        // a new namespace with no connectivity
	joinedNetwork                       // a namespace that an isolator set up
)

// joinedFile is a file that marks the bundle of a container with a joinedNetwork. Nested containers look for it in their parent's bundle.
const joinedFile = "joined-network"

// noteNetwork returns the kind of the container's network, and writes joinedFile if needed.
func (c *Container) noteNetwork(p isolator.Plan) (networkKind, error) {
	joined := c.Parent != "" && exists(filepath.Join(c.Parent, joinedFile))
	for _, n := range p.Namespaces {
		if n.Type != isolator.NetworkNamespace {
			continue
		}
		if joined = n.Path != ""; !joined {
			return emptyNetwork, nil
		}
	}
	if !joined {
		return inheritedNetwork, nil
	}
	return joinedNetwork, os.WriteFile(filepath.Join(c.Folder, joinedFile), nil, 0o600)
}

// serveNames starts serving DNS for a newly created container. It skips a container that has its own kernel, because
// such a container also has its own loopback interface. That container keeps its usual DNS servers.
func (i *Isolator) serveNames(ctx context.Context, id string, pid int, network networkKind, record *resolver.Record) {
	if network == emptyNetwork || !sharesKernel(pid) {
		return
	}
	var stat procfs.ProcStat
	process, err := procfs.NewProc(pid)
	if err == nil {
		stat, err = process.Stat()
	}
	if err != nil { // the container has ended, and Start reports why
		return
	}
	record.Pid, record.Start, record.Network = pid, stat.Starttime, fmt.Sprintf("/proc/%d/ns/net", pid)
	if network == joinedNetwork {
		record.Trust(ctx)
	}
	i.names.Serve(ctx, id, record)
}

// sharesKernel reports whether a container's first process runs on the machine's kernel. If the container has its own kernel,
// pid refers to a sandboxing runtime or a hypervisor. That process can be recognized because its root folder has no firstPath.
func sharesKernel(pid int) bool {
	_, err := os.Lstat(fmt.Sprintf("/proc/%d/root%s", pid, firstPath))
	return err == nil
}

// ReplaceFiles asks the holder to replace the files, so that they count toward the container's memory; see isolator.FileReplacer.
func (i *Isolator) ReplaceFiles(ctx context.Context, r isolator.ReplaceFilesRequest) (unhandled string, err error) {
	answer, err := i.ask(ctx, r.Container, request{Replace: &r})
	return answer.Unhandled, err
}

func (c *Container) replaceFiles(r isolator.ReplaceFilesRequest) (unhandled string, err error) {
	if !sharesKernel(c.first) {
		return "", errors.New("the files of a container with its own kernel can't be replaced")
	}
	proc, err := unix.Open("/proc", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	defer unix.Close(proc) //nolint:errcheck // an O_PATH handle, so a Close error is harmless
	target := replace.Container{Proc: proc, First: strconv.Itoa(c.first), Sandbox: c.Command.Sandbox, Owner: int(c.Root.UID)}
	if r.Identity != nil {
		target.Owner = int(r.Identity.UID)
	}
	mounts, _ := c.namespaces[0].(*os.File)
	err = kernel.OnOwnThread(func() (err error) {
		if err := errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(mounts.Fd()), unix.CLONE_NEWNS)); err != nil {
			return err
		}
		for _, f := range r.Files {
			if err := target.File(f.Path, string(f.Content)); err != nil {
				return err
			}
		}
		unhandled, err = target.Notify(r.Signals)
		return err
	})
	return unhandled, err
}
