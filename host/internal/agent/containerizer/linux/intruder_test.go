//go:build linux

package linux_test

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// intruderVariable makes this program a task that attacks another one, or the other one. Its argument is a name that both know.
const intruderVariable = "MEZZO_TEST_INTRUDER"

func intrude(way, name string) {
	var err error
	switch way {
	case "keeps":
		_, _ = unix.AddKey("user", name, []byte("secret"), unix.KEY_SPEC_USER_KEYRING) // it may not be allowed to
	case "listens":
		err = listen(name)
	case "search":
		_, err = unix.KeyctlSearch(unix.KEY_SPEC_USER_KEYRING, "user", name, 0)
	default:
		err = attackPeer(way, name)
	}
	if err != nil {
		fmt.Println("failed:", err)
	}
	os.Exit(0)
}

// listen waits for an intruder on a socket that all containers can reach.
func listen(name string) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrUnix{Name: "@" + name})
	}
	if err == nil {
		err = unix.Listen(fd, 1)
	}
	if err == nil {
		fmt.Println("listening")
		time.Sleep(time.Hour)
	}
	return err
}

// attackPeer takes an open file from the process at the other end of a socket, or enters its namespaces.
func attackPeer(way, name string) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err == nil {
		err = unix.Connect(fd, &unix.SockaddrUnix{Name: "@" + name})
	}
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	peer, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PEERPIDFD)
	if err != nil {
		return err // an old kernel
	}
	if way == "take" {
		_, err = unix.PidfdGetfd(peer, 0, 0)
		return err
	}
	// Only a process with a single thread may do it.
	_, _, number := unix.RawSyscall(unix.SYS_SETNS, uintptr(peer), unix.CLONE_NEWUSER, 0)
	if number == unix.EPERM {
		return number
	}
	fmt.Println("entered:", number)
	return nil
}
