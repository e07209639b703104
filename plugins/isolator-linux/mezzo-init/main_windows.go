package main

import (
	"context"
	"errors"
	"io"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/winjob"
	"github.com/mezzo-cluster/mezzo/plugins/internal/rotate"
)

func main() {
	var k initproto.Keep
	err := errors.New("only the agent of the same release can start this program")
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == initproto.InterruptArg:
		pid, _ := strconv.ParseUint(args[1], 10, 32)
		err = winjob.Interrupt(uint32(pid))
	case len(args) == 2+len(k.Numbers()) && args[0] == initproto.KeepArg:
		for i, n := range k.Numbers() {
			*n, _ = strconv.ParseUint(args[2+i], 10, 64)
		}
		err = keep(args[1], k)
	}
	if err != nil {
		_, _ = os.Stderr.WriteString("mezzo-init: " + err.Error() + "\n")
		os.Exit(1)
	}
}

// keep waits for the command, ends what it leaves behind, and records its exit code.
func keep(sandbox string, k initproto.Keep) error {
	var pumps sync.WaitGroup
	if k.Stdout != 0 {
		root, err := os.OpenRoot(sandbox)
		if err != nil {
			return err
		}
		for name, pipe := range map[string]uint64{"stdout": k.Stdout, "stderr": k.Stderr} {
			to := &rotator{Rotation: rotate.Rotation{Name: name, Size: k.Size, Files: uint32(k.Files)}, sandbox: root}
			to.open(0)
			pumps.Go(func() { _, _ = io.Copy(to, os.NewFile(uintptr(pipe), name)) })
		}
	}
	code, err := (&winjob.Process{Handle: windows.Handle(k.Command)}).Wait(context.Background())
	if err != nil {
		return err
	}
	winjob.Job(k.Job).End()
	pumps.Wait()
	_, err = os.NewFile(uintptr(k.Status), "status file").Write(initproto.AppendRecord(nil, initproto.Exited, code))
	return err
}

// rotator writes to a file in the sandbox, and starts a new one when it's full.
type rotator struct {
	rotate.Rotation
	sandbox *os.Root
	file    *os.File // nil if it couldn't be opened
	size    int64
}

// open opens the file for appending. With O_TRUNC, Go would ask for a handle that writes at its own position, over what others have added.
func (r *rotator) open(flags int) {
	r.file, _ = r.sandbox.OpenFile(r.Name, os.O_WRONLY|os.O_CREATE|os.O_APPEND|flags, 0o644)
	r.size = 0
}

// Write drops what can't be written, so that a full disk doesn't stop the command.
func (r *rotator) Write(b []byte) (int, error) {
	if r.Size == 0 {
		_, _ = r.file.Write(b)
		return len(b), nil
	}
	for rest := b; len(rest) > 0; {
		if size, err := r.file.Seek(0, io.SeekEnd); err == nil { // others write to the file, too
			r.size = size
		}
		part := r.Fitting(rest, r.size)
		if len(part) == 0 {
			r.next()
			continue
		}
		_, _ = r.file.Write(part)
		rest, r.size, r.InLine = rest[len(part):], r.size+int64(len(part)), part[len(part)-1] != '\n'
	}
	return len(b), nil
}

// next starts a new file. If the task prevents that, it empties the old one.
func (r *rotator) next() {
	_ = r.file.Close()
	for n := r.Files; n > 0; n-- {
		_ = r.sandbox.Rename(r.Numbered(n-1), r.Numbered(n)) // it may not exist yet
	}
	if r.open(os.O_EXCL); r.file != nil {
		return
	}
	if old, err := r.sandbox.OpenFile(r.Name, os.O_WRONLY|os.O_TRUNC, 0); err == nil {
		_ = old.Close()
		r.open(0)
	}
}
