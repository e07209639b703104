// Command stateful is a framework for a service that keeps data. It runs three replicas on different agents, each with reserved
// resources and a persistent volume. A replica that ends is started again on its volume. See docs/volumes.md#persistent-volumes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func main() {
	login, s := leader.FromEnvironment(), &service{}
	login.AddFlags(flag.CommandLine)
	flag.StringVar(&s.name, "name", "stateful", "name of the service, and the beginning of its volumes' IDs")
	flag.StringVar(&s.role, "role", "stateful", "role to reserve resources for")
	flag.StringVar(&s.file, "state", "stateful.json", "file in which the framework remembers its ID and its replicas")
	flag.StringVar(&s.command, "command", "date >>data/starts; cat data/starts; exec sleep 1000000", "what each replica runs; its volume is the folder data")
	user := flag.String("user", "nobody", "user to run the replicas as")
	flag.Parse()
	if err := run(login, s, *user); err != nil {
		fmt.Fprintln(os.Stderr, "stateful:", err)
		os.Exit(1)
	}
}

// run returns after a signal. The replicas keep running.
func run(login *leader.Login, s *service, user string) error {
	client, err := login.Client()
	if err = errors.Join(err, s.load()); err != nil {
		return err
	}
	info := framework.Info(s.name, s.role)
	info.User, info.FailoverTimeout = &user, new((7 * 24 * time.Hour).Seconds())
	if s.ID != "" {
		info.Id = &mesos.FrameworkID{Value: new(s.ID)}
	}
	if login.Principal != "" {
		info.Principal, s.principal = &login.Principal, &login.Principal
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	s.framework = framework.New(client, framework.Config{Info: info})
	err = s.framework.Run(ctx, framework.Handlers{Subscribed: s.subscribed, Offer: s.offered, Operation: s.reserved, Update: s.updated})
	if ctx.Err() != nil {
		return nil
	}
	return err
}
