package command

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/balancer"
	"github.com/mezzo-cluster/mezzo/internal/server/journal"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

func (a *app) newProxy() *cobra.Command {
	var address, port string
	c := command("proxy JOB", "Balance HTTP requests over a job's instances", "mezzo job proxy web &\ncurl localhost:8080",
		func(ctx context.Context, args []string) error {
			l, err := net.Listen("tcp", address)
			if err != nil {
				return fmt.Errorf("%w; pass another address with --listen", err)
			}
			defer l.Close()
			newLogger := func(w io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }
			log.SetOutput(journal.WithoutWaiting(os.Stderr, newLogger)) // while the proxy waits for its log, it keeps old endpoints
			listener.KeepLocalhost(l.Addr(), slog.Default(), func(kept *os.File) error {
				context.AfterFunc(ctx, func() { kept.Close() })
				return nil
			})
			handler, err := balancer.New(ctx, a.client, args[0], port, balancer.Through(a.tunnel))
			if err != nil {
				return err
			}
			say("%s is at http://%s", args[0], l.Addr())
			return balancer.Serve(ctx, l, handler)
		})
	c.Flags().StringVar(&address, "listen", "127.0.0.1:8080", "`ADDRESS` to listen on")
	c.Flags().StringVar(&port, "port", "", "`NAME` of the job's port (default: the first)")
	return c
}
