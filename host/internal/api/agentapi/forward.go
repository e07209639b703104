package agentapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
)

// forwardMemory is the memory that a forwarded connection's buffers use.
const forwardMemory = 3*recordio.MaxRelayed + endpoint.TunnelWindow

// forward serves /forward?container=NAME&port=NUMBER, which relays one TCP connection with recordio.Relay. With check=true, it
// only checks permission. The request is authorized as an exec session, because such a session could make the same connection.
func (e *Endpoints) forward(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	query := r.URL.Query()
	port, err := strconv.ParseUint(query.Get("port"), 10, 16)
	if err != nil || port == 0 || !endpoint.MessageOrStream.IsStream(r) {
		return endpoint.BadRequest("Expecting a 'port' from 1 to 65535, and a body of the type %s", endpoint.TypeRecordIO)
	}
	s, err := e.currentState()
	if err != nil {
		return err
	}
	rootName, _, _ := strings.Cut(query.Get("container"), ".")
	t, root := e.lookUp(s, query.Get("container")), e.root(s, rootName) // a task group's ports may belong to its executor
	if t == nil || root == nil {
		return notFound(auth.ID(query.Get("container")))
	}
	t.ForwardedPort = uint16(port)
	q := question{
		nested: authorizer.LaunchNestedContainerSession, standalone: authorizer.LaunchStandaloneContainer,
		container: new(t.Container), command: fmt.Sprint("port ", port),
	}
	if err := e.permit(r, who, "FORWARD_PORT", q); err != nil || query.Get("check") == "true" {
		return err
	}
	ticket := admit.From(r.Context())
	if err := ticket.Hold(forwardMemory); err != nil {
		return err
	}
	ticket.Pause()
	wanted := containerizer.Port{Number: t.ForwardedPort, Resources: root.resources, Host: s.Info.GetHostname()}
	conn, err := e.Agent.Attacher().Dial(r.Context(), t.id, wanted)
	switch {
	case errors.Is(err, containerizer.ErrUnknownContainer):
		return notFound(t.Name)
	case errors.Is(err, containerizer.ErrMachinePort):
		return endpoint.BadRequest("%v", err)
	case err != nil:
		return endpoint.Errorf(http.StatusConflict, "Can't connect to port %d: %v", port, err)
	}
	defer e.connections.open(rootName)()
	relay(w, r, conn)
	return nil
}

// relay copies data both ways until both sides close. On failure, it aborts the response so the client knows that data is missing.
func relay(w http.ResponseWriter, r *http.Request, conn *net.TCPConn) {
	defer conn.Close()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer endpoint.InterruptReads(w, r.WithContext(ctx))() // Relay's own goroutine mustn't use w, because it can outlive the handler
	w.Header().Set("Content-Type", endpoint.TypeRecordIO)
	if http.NewResponseController(w).Flush() != nil || recordio.Relay(ctx, conn, r.Body, endpoint.Flushing(w), cancel) != nil {
		panic(http.ErrAbortHandler)
	}
}
