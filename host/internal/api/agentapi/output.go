package agentapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

const (
	// A record starts with room for firstPiece bytes, and grows to lastPiece if there is more output.
	firstPiece, lastPiece = 4 << 10, 128 << 10
	// pieceCopies is how many times its size a piece takes in memory, with its encoding.
	pieceCopies = 3
	// heartbeatInterval is Mesos's default.
	heartbeatInterval = 30 * time.Second
)

// launchSession answers LAUNCH_NESTED_CONTAINER_SESSION. The session ends with the request. Two parameters that Mesos doesn't
// have each save a client a call: input=false gives it an empty input, and status=true sends the wait status as a trailer.
func (e *Endpoints) launchSession(w http.ResponseWriter, r *http.Request, who auth.Principal, call *agent.Call, media endpoint.Media) error {
	s := call.GetLaunchNestedContainerSession()
	c, err := e.launch(r, who, call, &agent.Call_LaunchContainer{ContainerId: s.GetContainerId(), Command: s.GetCommand(), Container: s.GetContainer()})
	if errors.Is(err, adhoc.ErrExists) {
		return endpoint.BadRequest("Container %s exists already; a session needs a new ID", s.GetContainerId().GetValue())
	}
	if err != nil {
		return err
	}
	defer e.connections.open(c.Root())()
	output, err := e.Agent.Attacher().Output(r.Context(), c.ID, true)
	if err != nil {
		return attachError(c.Name, err)
	}
	e.sendOutput(w, r, media, output, c.Life)
	if status := c.End().WaitStatus; status != nil && r.URL.Query().Get("status") == "true" {
		w.Header().Set(http.TrailerPrefix+endpoint.WaitStatusTrailer, strconv.Itoa(*status))
	}
	return nil
}

// attachOutput answers ATTACH_CONTAINER_OUTPUT. With ?replay=true, which Mesos doesn't have, it starts with earlier output.
func (e *Endpoints) attachOutput(w http.ResponseWriter, r *http.Request, who auth.Principal, call *agent.Call, media endpoint.Media) error {
	t, err := e.permitted(r, who, call, call.GetAttachContainerOutput().GetContainerId(), authorizer.AttachContainerOutput, authorizer.AttachContainerOutput)
	if err != nil {
		return err
	}
	if t.launched != nil && t.launched.Session() {
		return attachError(t.name, containerizer.ErrAttached)
	}
	life, err := e.life(t)
	if err != nil {
		return err
	}
	admit.From(r.Context()).Pause()
	output, err := e.Agent.Attacher().Output(r.Context(), t.id, r.URL.Query().Get("replay") == "true")
	if err != nil {
		return attachError(t.name, err)
	}
	e.sendOutput(w, r, media, output, life)
	return nil
}

func attachError(name string, err error) error {
	switch {
	case errors.Is(err, containerizer.ErrUnknownContainer):
		return notFound(name)
	case errors.Is(err, containerizer.ErrAttached):
		return endpoint.Errorf(http.StatusConflict, "Another client is attached to container %s", name)
	case errors.Is(err, containerizer.ErrNoInput):
		return endpoint.BadRequest("Container %s takes no input: it has no terminal", name)
	case errors.Is(err, plainfile.ErrNotRegular), errors.Is(err, plainfile.ErrNotOwn):
		return endpoint.Errorf(http.StatusConflict, "Container %s has replaced its stdout or stderr with a link, a special file, or a file that it may not read", name)
	}
	return err
}

// sendOutput streams a container's output, and closes it. Unless all of it was sent and the container has ended, it breaks the
// connection, so that no client mistakes a part for the whole.
func (e *Endpoints) sendOutput(w http.ResponseWriter, r *http.Request, media endpoint.Media, output containerizer.Output, life *adhoc.Life) {
	w.Header().Set("Content-Type", media.String())
	if wantsStream(r) {
		w.Header().Set("Content-Type", endpoint.TypeRecordIO)
		w.Header().Set(messageContentType, media.String())
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	s := &outputStream{w: w, control: http.NewResponseController(w), media: media, fail: cancel, ticket: admit.From(ctx)}
	s.check(s.control.Flush())
	var helpers, copying sync.WaitGroup
	helpers.Go(func() { s.beat(ctx) })
	helpers.Go(func() {
		<-ctx.Done()
		_, _ = output.Stdout.Close(), output.Stderr.Close()
		if !errors.Is(context.Cause(ctx), errAllSent) {
			_ = s.control.SetWriteDeadline(time.Unix(1, 0))
		}
	})
	copying.Go(func() { s.copy(agent.ProcessIO_Data_STDERR, output.Stderr) })
	s.copy(agent.ProcessIO_Data_STDOUT, output.Stdout)
	copying.Wait()
	select {
	case <-life.Ended(): // a command can close its output long before
	case <-ctx.Done():
	}
	cancel(errAllSent)
	helpers.Wait()
	if !errors.Is(context.Cause(ctx), errAllSent) {
		panic(http.ErrAbortHandler)
	}
}

var errAllSent = errors.New("all output was sent")

// outputStream is a response of ProcessIO messages. It is safe for concurrent use.
type outputStream struct {
	w       io.Writer
	control *http.ResponseController
	media   endpoint.Media
	fail    func(error)
	ticket  *admit.Ticket

	mu     sync.Mutex
	record []byte
}

// check ends the stream after an error. It reports whether there was none.
func (s *outputStream) check(err error) bool {
	if err != nil {
		s.fail(err)
	}
	return err == nil
}

func (s *outputStream) copy(kind agent.ProcessIO_Data_Type, from io.Reader) {
	message := &agent.ProcessIO{Type: agent.ProcessIO_DATA.Enum(), Data: &agent.ProcessIO_Data{Type: &kind}}
	piece := make([]byte, firstPiece)
	for {
		n, err := from.Read(piece)
		if message.Data.Data = piece[:n]; n > 0 && !s.check(s.send(message)) {
			return
		}
		if errors.Is(err, io.EOF) || !s.check(err) {
			return
		}
		if n < len(piece) || n == lastPiece {
			continue
		}
		if !s.check(s.ticket.Hold(pieceCopies * int64(n))) {
			return
		}
		piece = make([]byte, 2*n)
	}
}

func (s *outputStream) beat(ctx context.Context) {
	for backoff.Sleep(ctx, heartbeatInterval) == nil {
		s.check(s.send(&agent.ProcessIO{Type: agent.ProcessIO_CONTROL.Enum(), Control: &agent.ProcessIO_Control{
			Type:      agent.ProcessIO_Control_HEARTBEAT.Enum(),
			Heartbeat: &agent.ProcessIO_Control_Heartbeat{Interval: &mesos.DurationInfo{Nanoseconds: new(int64(heartbeatInterval))}},
		}}))
	}
}

// send sends a record in one HTTP chunk, as clients expect. It leaves room for the length, to save a copy of the message.
func (s *outputStream) send(message *agent.ProcessIO) (err error) {
	const room = 16
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.record, err = endpoint.AppendEncoded(append(s.record[:0], make([]byte, room)...), s.media, message); err != nil {
		return err
	}
	length := strconv.Itoa(len(s.record)-room) + "\n"
	record := s.record[room-len(length):]
	copy(record, length)
	if _, err := s.w.Write(record); err != nil {
		return err
	}
	return s.control.Flush()
}
