//go:build unix

package main

import (
	"os"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// tailPatience is how long to wait for EOF on a probe's output. A process that the probe left behind can keep the pipe open.
const tailPatience = 200 * time.Millisecond

// tail keeps the end of a probe's output.
type tail struct {
	ended chan struct{}

	mu   sync.Mutex
	last []byte
}

// newTail returns a tail and a pipe that writes to it. The caller must close the pipe. Unless quiet is set, output also goes to stderr.
func newTail(quiet bool) (*tail, *os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	_ = w.Chmod(0o622) // so that any user can open /dev/stderr
	t := &tail{ended: make(chan struct{})}
	go t.read(r, quiet)
	return t, w, nil
}

func (t *tail) read(pipe *os.File, quiet bool) {
	defer close(t.ended)
	defer pipe.Close()
	buffer := make([]byte, 4096)
	for {
		n, err := pipe.Read(buffer)
		if err != nil {
			return
		}
		t.add(buffer[:n])
		if !quiet {
			_, _ = descriptor(2).Write(buffer[:n])
		}
	}
}

// add appends output to the tail. It reuses the buffer, because the garbage collector is off.
func (t *tail) add(b []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = append(t.last, b[max(0, len(b)-initproto.MaxProbeOutput):]...)
	if extra := len(t.last) - initproto.MaxProbeOutput; extra > 0 {
		t.last = append(t.last[:0], t.last[extra:]...)
	}
}

// await returns the last part of a probe's output. Call it after the probe has ended.
func (t *tail) await() []byte {
	select {
	case <-t.ended:
	case <-time.After(tailPatience):
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return append([]byte(nil), t.last...)
}
