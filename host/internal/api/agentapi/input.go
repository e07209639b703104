package agentapi

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/container/stdin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	v1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// linger is how long a client may still send input after the response. If the connection were closed under it, it could miss that.
const linger = 5 * time.Second

// attachInput answers ATTACH_CONTAINER_INPUT. The response comes at the end of the request or of the container.
func (e *Endpoints) attachInput(w http.ResponseWriter, r *http.Request, who auth.Principal, call *v1.Call, rest *callStream) error {
	first := call.GetAttachContainerInput()
	if first.GetType() != v1.Call_AttachContainerInput_CONTAINER_ID {
		return endpoint.BadRequest("Expecting 'attach_container_input.type' to be CONTAINER_ID")
	}
	t, err := e.permitted(r, who, call, first.GetContainerId(), authorizer.AttachContainerInput, authorizer.AttachContainerInput)
	if err != nil {
		return err
	}
	life, err := e.life(t)
	if err != nil {
		return err
	}
	admit.From(r.Context()).Pause()
	input, err := e.Agent.Attacher().Input(r.Context(), t.id)
	if errors.Is(err, containerizer.ErrUnknownContainer) || errors.Is(err, containerizer.ErrNoInput) && t.hadInput {
		input, err = lateInput{}, nil
	}
	if err != nil {
		return attachError(t.name, err)
	}
	detach := sync.OnceFunc(func() { _ = input.Close() })
	defer detach()
	copied := make(chan error, 1)
	go func() { copied <- copyInput(input, rest) }()
	control := http.NewResponseController(w)
	select {
	case err = <-copied:
		return err
	case <-life.Ended():
		endpoint.Empty(w, http.StatusOK)
		_, _ = control.Flush(), control.SetReadDeadline(time.Now().Add(linger))
	case <-r.Context().Done():
		_, err = control.SetReadDeadline(time.Unix(1, 0)), interrupted()
	}
	detach()
	<-copied //nolint:errcheck // it was interrupted on purpose
	return err
}

// hadInput reports whether a container was launched with a standard input.
func (t *target) hadInput() bool {
	if t.launched != nil {
		return t.launched.Input
	}
	x := t.executor
	for _, task := range slices.Concat(x.Queued, x.Tasks, x.Terminated, x.Completed) {
		if x.CommandTask || task.Container == t.id {
			return asksForInput(task.Info)
		}
	}
	return false
}

// asksForInput reports whether an encoded TaskInfo has a terminal, or labels for which stdin.Wanted is true. It decodes nothing, because a
// task can have megabytes, and many calls can ask at once.
func asksForInput(info []byte) bool {
	const infoContainer, infoLabels, containerTerminal, labelKey, labelValue = 9, 10, 10, 1, 2
	wanted := false
	for label := protofield.Scan(protofield.Find(info, infoLabels)); label.Next(); {
		if string(protofield.Find(label.Bytes(), labelKey)) == stdin.Label {
			wanted = string(protofield.Find(label.Bytes(), labelValue)) == "true"
		}
	}
	return wanted || protofield.Find(info, infoContainer, containerTerminal) != nil
}

// lateInput is an input that ended before its client came. That's common with short commands, and no error.
type lateInput struct{}

func (lateInput) Write(p []byte) (int, error)         { return len(p), nil }
func (lateInput) End() error                          { return nil }
func (lateInput) Resize(containerizer.Terminal) error { return nil }
func (lateInput) Close() error                        { return nil }

func copyInput(to containerizer.Input, from *callStream) error {
	for {
		call, done, err := from.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		err = applyInput(to, call)
		if done(); err != nil {
			return err
		}
	}
}

// applyInput passes one record on. It drops what the command no longer takes: that isn't the client's fault.
func applyInput(to containerizer.Input, call *v1.Call) error {
	message := call.GetAttachContainerInput().GetProcessIo()
	data, control := message.GetData(), message.GetControl()
	isData := message.GetType() == v1.ProcessIO_DATA && data.GetType() == v1.ProcessIO_Data_STDIN
	isControl := message.GetType() == v1.ProcessIO_CONTROL
	switch {
	case call.GetType() != v1.Call_ATTACH_CONTAINER_INPUT || call.GetAttachContainerInput().GetType() != v1.Call_AttachContainerInput_PROCESS_IO:
		return endpoint.BadRequest("Expecting 'attach_container_input.type' to be PROCESS_IO")
	case isData && len(data.GetData()) == 0:
		_ = to.End()
	case isData:
		_, _ = to.Write(data.GetData())
	case isControl && control.GetType() == v1.ProcessIO_Control_HEARTBEAT:
	case isControl && control.GetType() == v1.ProcessIO_Control_TTY_INFO && control.GetTtyInfo().GetWindowSize() != nil:
		_ = to.Resize(*agent.TerminalOf(control.GetTtyInfo()))
	default:
		return endpoint.BadRequest("Expecting 'process_io' to be DATA of the type STDIN, a HEARTBEAT, or TTY_INFO with a 'window_size'")
	}
	return nil
}
