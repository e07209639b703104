//go:build linux

package keeper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// holdCommand is the argument that turns this program into a holder. It creates a container, runs the command when asked, waits
// for its end, and writes the exit status. The next arguments are its folder and the cgroups to start in.
const holdCommand = "hold"

// A holder prints held when the container exists, other if another holder is faster, and otherwise what went wrong.
const (
	held  = "held"
	other = "other"
)

var errOther = errors.New("another holder creates the container")

// Main does nothing in a plugin's own process. In a process that was started as a holder, it runs the holder and then exits.
// r must have the type of the runners that the plugin passes to Hold.
func Main(r Runner) {
	if len(os.Args) < 3 || os.Args[1] != holdCommand {
		return
	}
	if len(os.Args) > 3 {
		fmt.Println(restartIn(os.Args[3:]))
		os.Exit(1)
	}
	runtime.LockOSThread() // runners may change what belongs to a thread, such as its namespaces
	hold(folder(os.Args[2]), r)
	os.Exit(0)
}

// restartIn joins cgroups and starts the holder's program again, because the kernel doesn't charge a cgroup for memory that a process
// allocated before it joined. It returns only if that fails.
func restartIn(cgroups []string) error {
	if err := Join(cgroups); err != nil {
		return err
	}
	return fmt.Errorf("restart the holder: %w", syscall.Exec("/proc/self/exe", os.Args[:3], nil)) //nolint:gosec // this program
}

func hold(f folder, r Runner) {
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	start, err := f.create(r)
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(held)
	os.Stdout.Close()
	os.Stderr.Close()
	if _, err := start.Read(make([]byte, 1)); err != nil {
		os.Exit(1)
	}
	status, err := f.run(r, signals)
	if err == nil {
		err = f.setStatus(status)
	}
	if err != nil {
		os.Exit(1)
	}
}

// create reads the runner's fields and creates the container. It returns the pipe that says when to start the command.
func (f folder) create(r Runner) (start *os.File, err error) {
	if err := json.NewDecoder(os.Stdin).Decode(r); err != nil {
		return nil, fmt.Errorf("read what to start: %w", err)
	}
	self, err := processOf(os.Getpid())
	if err != nil {
		return nil, err
	}
	// If the plugin was killed and has started a second holder, only the first one to get here continues.
	if err := f.writeOnce(holderFile, self.String()); errors.Is(err, fs.ErrExist) {
		return nil, errors.New(other)
	} else if err != nil {
		return nil, err
	}
	if start, err = os.OpenFile(f.path(startFile), os.O_RDWR, 0); err != nil {
		return nil, err
	}
	if err := f.write(statusFile, noStatus); err != nil {
		return nil, err
	}
	pid, err := r.Create()
	if err != nil {
		return nil, err
	}
	first, err := processOf(pid)
	if err != nil {
		return nil, err
	}
	return start, f.write(firstFile, first.String())
}

// run runs the command, unless the container was killed before.
func (f folder) run(r Runner, signals <-chan os.Signal) (isolator.ExitStatus, error) {
	killed := isolator.ExitStatus{Signal: int(syscall.SIGKILL), Known: true}
	if err := os.Remove(f.path(startFile)); err != nil || f.has(killedFile) {
		return killed, nil
	}
	failed := r.Start()
	if failed != nil && !f.has(killedFile) {
		if err := f.write(failedFile, failed.Error()); err != nil {
			return killed, err
		}
	}
	if failed != nil || f.has(killedFile) { // whoever killed the container may not have seen what Start has just made
		if err := f.kill(context.Background()); err != nil {
			return killed, err
		}
	}
	if failed != nil {
		return killed, nil
	}
	_ = os.WriteFile(f.path(signalsFile), nil, 0o600) // without it, Signal just doesn't wait
	if err := f.write(startedFile, ""); err != nil {
		return killed, err
	}
	go f.passOn(r, signals)
	return r.Wait(), nil
}

// passOn passes signals on to the command, and counts them.
func (f folder) passOn(r Runner, signals <-chan os.Signal) {
	var count int64
	for s := range signals {
		if !forHolder(s) {
			r.Signal(s.(syscall.Signal))
			count = (count + 1) % 8                     // stay small: the holder may share its command's file size limit
			_ = os.Truncate(f.path(signalsFile), count) // unlike a write, this works on a full disk
		}
	}
}

// forHolder reports whether a signal is meant for the holder itself, or for its Go runtime.
func forHolder(s os.Signal) bool {
	return s == syscall.SIGCHLD || s == syscall.SIGURG || s == syscall.SIGPIPE || s == syscall.SIGPROF
}

// noStatus reserves space for the exit status before the command starts, because another task may fill the disk while it runs.
const noStatus = "unknown\n"

// setStatus overwrites noStatus in its block, which needs neither space nor an inode.
func (f folder) setStatus(s isolator.ExitStatus) error {
	file, err := os.OpenFile(f.path(statusFile), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, s.Code, s.Signal, s.Known)
	return errors.Join(err, file.Close())
}

// write writes a file atomically.
func (f folder) write(name, text string) error {
	if err := os.WriteFile(f.path(name+".new"), []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(f.path(name+".new"), f.path(name))
}

// writeOnce writes a file atomically. It returns an error if the file exists.
func (f folder) writeOnce(name, text string) error {
	draft := f.path(fmt.Sprint(name, ".", os.Getpid()))
	if err := os.WriteFile(draft, []byte(text), 0o600); err != nil {
		return err
	}
	return errors.Join(os.Link(draft, f.path(name)), os.Remove(draft))
}
