package daemon

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"
)

// leaveControl is the code for `sc control` that makes the agent end its tasks and leave the cluster.
const leaveControl svc.Cmd = 128

// RunService runs an agent as a Windows service, with the configuration at path.
func RunService(path string) error {
	if err := svc.Run("mezzo-agent", service{path}); err != nil {
		return fmt.Errorf("run as a service: %w (leave out --service to run in a console)", err)
	}
	return nil
}

type service struct{ path string }

// Execute implements svc.Handler. The first argument is the service's name.
func (s service) Execute(args []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status) (ownCode bool, code uint32) {
	o, err := LoadAgent(s.path, io.Discard) // nobody reads a service's stderr
	if err == nil {
		o.Settings.Log.File = cmp.Or(o.Settings.Log.File, filepath.Join(o.Settings.Agent.WorkDir, "agent.log"))
		err = obey(o, requests, status)
	}
	if err == nil {
		return false, 0
	}
	if events, openErr := eventlog.Open(args[0]); openErr == nil {
		_, _ = events.Error(1, err.Error()), events.Close() // there is nobody else to tell
	}
	return true, 1
}

// obey runs an agent and does what the service manager asks for.
func obey(o Options, requests <-chan svc.ChangeRequest, status chan<- svc.Status) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	o.reload, o.leave = make(chan os.Signal, 1), make(chan os.Signal, 1)
	signals := map[svc.Cmd]chan os.Signal{svc.ParamChange: o.reload, leaveControl: o.leave}
	done := make(chan error, 1)
	go func() { done <- RunAgent(ctx, o) }()
	status <- svc.Status{State: svc.Running, Accepts: svc.AcceptStop | svc.AcceptShutdown | svc.AcceptParamChange}
	for {
		select {
		case err := <-done:
			return err
		case r := <-requests:
			if r.Cmd == svc.Stop || r.Cmd == svc.Shutdown {
				status <- svc.Status{State: svc.StopPending, WaitHint: uint32(time.Minute.Milliseconds())}
				stop()
			} else if c := signals[r.Cmd]; len(c) < cap(c) {
				c <- syscall.SIGHUP
			}
		}
	}
}
