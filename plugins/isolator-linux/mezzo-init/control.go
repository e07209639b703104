//go:build unix

package main

import (
	"errors"
	"io"
	"os"
	"runtime"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// server answers agents on the control socket.
type server struct {
	plan    *initproto.Plan
	signal  func(syscall.Signal) error
	command *group // nil if there is none
	streams *streams
	probes  *prober // nil if the plan has none
	guests  *guests
	agent   *os.File // a visitor's start socket, once the command runs
}

// serve answers one agent after the other, until mezzo-init ends.
func (s *server) serve() {
	const collectEvery = 32 // the collector is off
	for n := 1; ; n++ {
		fd, err := accept(initproto.ControlFD)
		switch {
		case err == nil:
			conn := &connection{fd: fd, file: os.NewFile(uintptr(fd), "control connection")}
			if limitWait(fd) == nil && isAgent(fd, s.plan) {
				s.answer(conn)
			}
			closeAll(conn.received...)
			_ = conn.file.Close()
		case errors.Is(err, syscall.EINTR), errors.Is(err, syscall.ECONNABORTED):
		case errors.Is(err, syscall.ENOTSOCK): // the agent will have no requests
			return
		default:
			complain("the control socket: " + err.Error())
			return
		}
		if n%collectEvery == 0 {
			runtime.GC()
		}
	}
}

// answer reads a request, carries it out and replies.
func (s *server) answer(conn *connection) {
	request, err := initproto.ReadMessage(func(b []byte) error {
		_, err := io.ReadFull(conn, b)
		return err
	})
	if err != nil {
		return
	}
	switch request.Kind {
	case initproto.Signal:
		conn.reply(s.signal(syscall.Signal(request.Number())))
	case initproto.Stop:
		conn.reply(s.stop(request.Body))
	case initproto.Probe, initproto.QuietProbe, initproto.OutputProbe:
		if err := s.probes.request(conn.file, request); err != nil {
			conn.reply(err)
		}
	case initproto.Host:
		conn.reply(s.guests.host(conn, request.Body))
	case initproto.Recall:
		note := s.plan.Note
		if len(request.Body) > 0 {
			note, err = s.guests.note(string(request.Body))
		}
		conn.reply(err)
		_, _ = conn.file.WriteString(note)
	case initproto.Sweep:
		s.guests.cut(string(request.Body))
		s.guests.sweep(string(request.Body))
		conn.reply(nil)
	case initproto.OpenInput:
		if s.streams.input < 0 {
			conn.reply(errors.New("the command has no input"))
			return
		}
		conn.send(initproto.Done, "", syscall.UnixRights(s.streams.input))
	case initproto.EndInput:
		s.streams.endInput()
		conn.reply(nil)
	default:
		conn.send(initproto.Unsupported, "", nil)
	}
}

// connection is one from an agent.
type connection struct {
	fd       int
	file     *os.File
	received []int // descriptors, which are closed with the connection
}

func (c *connection) Read(b []byte) (int, error) {
	var ancillary [initproto.FilesLen]byte
	n, length, _, _, err := syscall.Recvmsg(c.fd, b, ancillary[:], 0)
	switch {
	case errors.Is(err, syscall.EINTR):
		return 0, nil
	case err != nil:
		return 0, err
	case n == 0:
		return 0, io.EOF
	}
	for _, fd := range initproto.ParseFiles(ancillary[:length]) {
		syscall.CloseOnExec(fd)
		c.received = append(c.received, fd)
	}
	return n, nil
}

// reply says whether a request has succeeded.
func (c *connection) reply(err error) {
	if err != nil {
		c.send(initproto.Failed, err.Error(), nil)
		return
	}
	c.send(initproto.Done, "", nil)
}

func (c *connection) send(kind byte, body string, ancillary []byte) {
	m := initproto.Message{Version: initproto.ControlVersion, Kind: kind, Body: []byte(body[:min(len(body), initproto.MaxMessage)])}
	_ = syscall.Sendmsg(c.fd, initproto.AppendMessage(nil, m), ancillary, nil, 0) // fails if the agent has given up
}

func closeAll(fds ...int) {
	for _, fd := range fds {
		_ = syscall.Close(fd)
	}
}

// limitWait keeps a client that doesn't read or write from blocking others for more than a second.
func limitWait(fd int) error {
	wait := syscall.Timeval{Sec: 1}
	return errors.Join(syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &wait),
		syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_SNDTIMEO, &wait))
}
