package mpi

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// enter begins every script in a node. Whichever comes first creates the pipe.
	enter = `cd "$MESOS_SANDBOX" && mkdir -p .mpi/tmp || exit; mkfifo .mpi/command 2>/dev/null; `
	// checkKey ends a node whose connections should be signed, but aren't. An agent that signs them removes the variable.
	checkKey = `[ -z "$MEZZO_TCP_KEY" ] || { echo "mezzo: this agent cannot protect the ports of MPI; upgrade it, or pass --insecure-ports" >&2; exit 125; }; `
	// awaitCommand is the command of a node's task. Its own TMPDIR keeps MPI from leaving files on the machine.
	awaitCommand = checkKey + enter + `export TMPDIR="${TMPDIR:-$PWD/.mpi/tmp}"; eval "$(cat .mpi/command)"`
	// hostPrefix and its index are a node's name for mpiexec. Real names won't do: two agents can have the same.
	hostPrefix = "mezzo-node-"
	// atOnce is how many nodes are entered at the same time.
	atOnce = 16
)

//go:embed mpiexec.sh
var mpiexecScript string

// start prepares all nodes, and gives each its command.
func (r *runner) start(ctx context.Context, first *client.Sandbox) error {
	preparing, either := errgroup.WithContext(ctx)
	preparing.SetLimit(atOnce)
	var hosts []string
	for i, n := range r.nodes {
		hosts = append(hosts, fmt.Sprintf("%s%d:%d", hostPrefix, i, n.ranks))
		preparing.Go(func() error { return r.prepare(either, n) })
	}
	if err := preparing.Wait(); err != nil {
		return err
	}
	head := r.nodes[0]
	if r.Stdin != nil {
		if _, err := head.write(ctx, "stdin", r.Stdin); err != nil {
			return err
		}
	}
	script := "set -- " + shell.Quote(r.Mpiexec, strconv.Itoa(r.Ranks), strings.Join(hosts, ","), head.address) + "\n" + mpiexecScript
	if _, err := head.write(ctx, "command", strings.NewReader(script)); err != nil {
		return err
	}
	return r.relay(ctx, first)
}

// prepare gives a node the job's files, and the script that each rank begins with.
func (r *runner) prepare(ctx context.Context, n *node) error {
	// Some builds of MPICH would tell other ranks to connect to the node's made-up name.
	script := fmt.Sprintf("export MPIR_CVAR_CH3_INTERFACE_HOSTNAME=%s\nexec %s\n", shell.Quote(n.address), shell.Quote(r.Command...))
	sandbox, err := n.write(ctx, "rank", strings.NewReader(script))
	if err != nil {
		return err
	}
	for _, file := range r.Files {
		if err := n.container.Upload(ctx, file, sandbox+"/"); err != nil {
			return fmt.Errorf("copy %s to %s: %w", file, n.host, err)
		}
	}
	return nil
}

// relay takes the commands that mpiexec has for the other nodes to them.
func (r *runner) relay(ctx context.Context, first *client.Sandbox) error {
	sending, ctx := errgroup.WithContext(ctx)
	sending.SetLimit(atOnce)
	for i, n := range r.nodes[1:] {
		sending.Go(func() error {
			pause := backoff.Backoff{First: 20 * time.Millisecond, Last: time.Second}
			for {
				var command bytes.Buffer
				_, err := first.Copy(ctx, &command, fmt.Sprint(".mpi/", hostPrefix, i+1), 0)
				if err == nil {
					_, err = n.write(ctx, "command", &command)
					return err
				}
				if !leader.IsAway(err) && !leader.IsStatus(err, http.StatusNotFound) || pause.Wait(ctx) != nil {
					return err
				}
			}
		})
	}
	return sending.Wait()
}

// write writes a file in a node's folder .mpi, and returns the path of its sandbox.
func (n *node) write(ctx context.Context, name string, content io.Reader) (sandbox string, _ error) {
	var out strings.Builder
	input := func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	}
	if err := n.container.Run(ctx, input, &out, "sh", "-c", enter+`printf %s "$PWD"; cat >.mpi/`+name); err != nil {
		return "", fmt.Errorf("start task %s on %s: %w", n.id, n.host, err)
	}
	return out.String(), nil
}
