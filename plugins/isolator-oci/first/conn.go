//go:build linux

package first

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Socket is a Unix stream socket or another open file: an *os.File or a *net.UnixConn.
type Socket interface {
	io.ReadWriteCloser
	syscall.Conn
}

// Conn carries length-prefixed JSON messages, which can have file descriptors attached. Send is safe for concurrent use.
type Conn struct {
	Socket
	sending sync.Mutex
}

const mostFiles = 8

// Send sends a message and copies of files.
func (c *Conn) Send(message any, files ...Socket) error {
	body, err := json.Marshal(message)
	if err != nil {
		return err
	}
	frame := append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...) //nolint:gosec // a few megabytes at most
	c.sending.Lock()
	defer c.sending.Unlock()
	sent := 0
	if len(files) > 0 {
		if sent, err = c.sendFiles(frame, files); err != nil || sent == len(frame) {
			return err
		}
	}
	_, err = c.Write(frame[sent:])
	return err
}

func (c *Conn) sendFiles(frame []byte, files []Socket) (sent int, err error) {
	numbers := make([]int, len(files))
	for i, f := range files {
		if err := control(f, func(fd int) error { numbers[i] = fd; return nil }); err != nil {
			return 0, err
		}
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Write(func(fd uintptr) bool {
		sent, err = unix.SendmsgN(int(fd), frame, unix.UnixRights(numbers...), nil, unix.MSG_NOSIGNAL)
		return !errors.Is(err, unix.EAGAIN)
	})
	return sent, errors.Join(closed, err)
}

// Receive reads a message of at most limit bytes, and returns the attached files. If this process has run out of file
// descriptors, some of the files will be missing.
func (c *Conn) Receive(message any, limit uint32) (files []Socket, err error) {
	var header [4]byte
	n, files := c.receiveFiles(header[:])
	if _, err = io.ReadFull(c, header[n:]); err == nil {
		size := binary.BigEndian.Uint32(header[:])
		body := make([]byte, min(size, limit)) // a longer message then fails to parse
		if _, err = io.ReadFull(c, body); err == nil {
			err = json.Unmarshal(body, message)
		}
	}
	if err != nil {
		Close(files...)
		return nil, err
	}
	return files, nil
}

// receiveFiles reads the start of a header and any attached files. It ignores errors, because a runtime may have
// replaced the socket with another kind of file. The caller then falls back to a plain read.
func (c *Conn) receiveFiles(header []byte) (n int, files []Socket) {
	rights, size := make([]byte, unix.CmsgSpace(4*mostFiles)), 0
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Read(func(fd uintptr) bool {
			n, size, _, _, err = unix.Recvmsg(int(fd), header, rights, unix.MSG_CMSG_CLOEXEC)
			return !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
		})
	}
	messages, _ := unix.ParseSocketControlMessage(rights[:size])
	for i := range messages {
		numbers, _ := unix.ParseUnixRights(&messages[i])
		for _, fd := range numbers {
			files = append(files, os.NewFile(uintptr(fd), "passed file"))
		}
	}
	return max(n, 0), files
}

// control calls the given function with f's file descriptor. Unlike the Fd method, it doesn't put the file in blocking mode.
func control(f syscall.Conn, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = do(int(fd)) })
	return errors.Join(closed, err)
}

// Close closes files and ignores errors. Use it only where no data can be lost.
func Close(files ...Socket) {
	for _, f := range files {
		_ = f.Close()
	}
}
