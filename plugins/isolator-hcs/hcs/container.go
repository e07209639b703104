//go:build windows

package hcs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/Microsoft/hcsshim"
	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-hcs/layer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// container says where the parts of a container are.
type container struct {
	Name    string // in HCS
	Folder  string
	Scratch layer.Scratch
}

// The files in a container's folder. A newer release must be able to read them, because holders outlive upgrades.
const (
	// The plugin writes these.
	launchFile = "launch" // a launch
	holderFile = "holder" // a process
	startFile  = "start"  // exists if the holder may start the command
	killedFile = "killed" // exists if the container was killed
	endedFile  = "ended"  // exists if the command's input has ended

	// The holder writes these.
	createdFile = "created" // the size of the container's disk when it had booted
	startedFile = "started" // the command's process ID, once it was started
	failedFile  = "failed"  // why the container or its command couldn't be started
	statusFile  = "status"  // an isolator.ExitStatus
	logFile     = "log"     // its standard error
)

func (c container) path(name string) string { return filepath.Join(c.Folder, name) }

func (c container) has(name string) bool {
	_, err := os.Lstat(c.path(name))
	return err == nil
}

// mark creates an empty file, unless it exists.
func (c container) mark(name string) error { return os.WriteFile(c.path(name), nil, 0o600) }

// write writes a value to a file, atomically.
func (c container) write(name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return patiently(func() error { return atomicfile.WriteUnsynced(c.path(name), text) })
}

func (c container) read(name string, value any) error {
	return patiently(func() error { return jsonfile.Read(c.path(name), value) })
}

// patiently repeats f for a few seconds while somebody else has the file open. Virus scanners do that, and so does a rename.
func patiently(f func() error) error {
	const patience = 5 * time.Second
	for begun := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		err := f()
		if !errors.Is(err, windows.ERROR_SHARING_VIOLATION) && !errors.Is(err, windows.ERROR_ACCESS_DENIED) || time.Since(begun) > patience {
			return err
		}
	}
}

// until waits until done returns true or an error, or ctx ends.
func until(ctx context.Context, done func() (bool, error)) error {
	for pause := (backoff.Backoff{First: 2 * time.Millisecond, Last: 50 * time.Millisecond}); ; {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

// process identifies a process. It has the start time because process IDs are reused.
type process struct {
	PID     uint32
	Started int64
}

func startTime(h windows.Handle) (int64, error) {
	var created, unused windows.Filetime
	err := windows.GetProcessTimes(h, &created, &unused, &unused, &unused)
	return created.Nanoseconds(), err
}

// withHolder calls f with the container's holder, if that is running.
func (c container) withHolder(f func(windows.Handle) error) error {
	var p process
	if err := c.read(holderFile, &p); errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*json.SyntaxError)) {
		return nil // a power failure can leave the file empty
	} else if err != nil {
		return err
	}
	h, err := windows.OpenProcess(windows.SYNCHRONIZE|windows.PROCESS_TERMINATE|windows.PROCESS_QUERY_LIMITED_INFORMATION, false, p.PID)
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) || errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		return nil // there is no such process, or it's somebody else's
	} else if err != nil {
		return fmt.Errorf("find the container's holder: %w", err)
	}
	defer windows.CloseHandle(h)
	if started, err := startTime(h); err != nil || started != p.Started || ended(h, 0) {
		return err
	}
	return f(h)
}

// ended reports whether a process has ended, or does so within a time.
func ended(h windows.Handle, within time.Duration) bool {
	event, _ := windows.WaitForSingleObject(h, uint32(within.Milliseconds()))
	return event == windows.WAIT_OBJECT_0
}

// awaitEnd waits until a process or ctx has ended.
func awaitEnd(ctx context.Context, h windows.Handle) error {
	for !ended(h, time.Second) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// held reports whether the container's holder is running.
func (c container) held() (running bool, err error) {
	err = c.withHolder(func(windows.Handle) error {
		running = true
		return nil
	})
	return running, err
}

// await waits until the holder has written a file or has ended.
func (c container) await(ctx context.Context, name string) error {
	return c.withHolder(func(h windows.Handle) error {
		return until(ctx, func() (bool, error) { return c.has(name) || ended(h, 0), nil })
	})
}

// failure returns why the holder has given up, if it has.
func (c container) failure() error {
	var reason string
	if c.read(failedFile, &reason) != nil {
		return nil
	}
	return final(errors.New(reason))
}

// end kills the holder and the container, and waits until both have ended.
func (c container) end(ctx context.Context) error {
	err := c.withHolder(func(h windows.Handle) error {
		_ = windows.TerminateProcess(h, 1) // fails if it has just ended
		return awaitEnd(ctx, h)
	})
	if err != nil {
		return err
	}
	return c.terminate(ctx)
}

// terminate kills everything in the container, and waits until HCS says that it has stopped. It asks instead of waiting for a
// notification, which may have been sent before.
func (c container) terminate(ctx context.Context) error {
	err := until(ctx, func() (bool, error) {
		found, err := hcsshim.GetContainers(hcsshim.ComputeSystemQuery{IDs: []string{c.Name}})
		if err != nil || len(found) == 0 || found[0].Stopped || found[0].State == "Stopped" {
			return true, err
		}
		return false, c.stop(hcsshim.Container.Terminate)
	})
	if err != nil {
		return fmt.Errorf("end the container: %w", err)
	}
	return nil
}

// stop calls Shutdown or Terminate, and doesn't wait for the result. It's no error if the container is already stopping or gone.
func (c container) stop(how func(hcsshim.Container) error) error {
	system, err := hcsshim.OpenContainer(c.Name)
	if err == nil {
		defer system.Close()
		err = how(system)
	}
	if hcsshim.IsPending(err) || hcsshim.IsNotExist(err) || hcsshim.IsAlreadyStopped(err) || hcsshim.IsOperationInvalidState(err) {
		return nil
	}
	return err
}
