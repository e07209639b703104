package plugin

import (
	"context"
	"os"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// exited returns a channel that is closed when the process has ended. Before there is a process, it returns nil.
func (l *link) exited() <-chan struct{} {
	if p := l.process.Load(); p != nil {
		return p.Exited()
	}
	return nil
}

// exitedWithin waits for the process to end, and reports whether it did within d.
func (l *link) exitedWithin(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-l.exited():
		return true
	case <-timer.C:
		return false
	}
}

// stop asks the process to end, over the connection and then with SIGTERM. Then it kills the process with everything
// that it started. go-plugin is told last, because its Kill would wait forever for a process that hangs.
func (l *link) stop(o Options) {
	if l.conn != nil && l.shutdown(o) && l.exitedWithin(o.StopTimeout) {
		l.end(o)
		return
	}
	if p := l.process.Load(); p != nil {
		_ = p.Terminate()
		l.exitedWithin(o.StopTimeout)
	}
	l.end(o)
}

// shutdown asks the plugin to end, and reports whether it got the request. A process that is ending may not answer. So
// only two things mean that it didn't: a timeout, and the answer that the call is unknown, as from plugins in other
// languages than Go.
func (l *link) shutdown(o Options) bool {
	ctx, cancel := context.WithTimeout(context.Background(), o.StopTimeout)
	defer cancel()
	err := l.conn.Invoke(ctx, "/plugin.GRPCController/Shutdown", &emptypb.Empty{}, &emptypb.Empty{})
	return ctx.Err() == nil && status.Code(err) != codes.Unimplemented
}

// drain asks the plugin to finish its work, and waits for that.
func (l *link) drain(o Options) {
	ctx, cancel := context.WithTimeout(context.Background(), o.StopTimeout)
	defer cancel()
	_, _ = pluginv1.NewPluginServiceClient(l.conn).Drain(ctx, &pluginv1.DrainRequest{})
}

// end kills what is still running, and removes the process's cgroup and sockets.
func (l *link) end(o Options) {
	if p := l.process.Load(); p != nil {
		if _ = p.Kill(context.Background()); !l.exitedWithin(o.StopTimeout) { // it does nothing any more, so nobody has to wait for it
			o.Logger.Warn("plugin was killed, but hasn't ended; it may be waiting for a file system", "pid", p.PID())
			go func() { <-p.Exited(); l.remove(o) }()
			return
		}
	}
	l.remove(o)
}

// remove removes the cgroup and the sockets of a process that has ended.
func (l *link) remove(o Options) {
	l.kept.release()
	if l.cgroup != nil {
		if err := l.cgroup.Remove(); err != nil {
			o.Logger.Warn("plugin's cgroup not removed", "error", err)
		}
	}
	if l.conn != nil {
		l.client.Kill()
	}
	if l.dir != "" {
		_ = os.RemoveAll(l.dir)
	}
}
