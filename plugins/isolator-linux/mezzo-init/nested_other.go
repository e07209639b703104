//go:build unix && !linux

package main

import (
	"errors"
	"os"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

var errNeedsLinux = errors.New("that needs Linux")

// guests need namespaces. Without those, each nested container has its own mezzo-init.
type guests struct{}

func newGuests() *guests { return nil }

func (*guests) host(*connection, []byte) error { return errNeedsLinux }

func (*guests) note(string) (string, error) { return "", errNeedsLinux }

func (*guests) reap() {}

func (*guests) sweep(string) {}

func (*guests) others() []int { return nil }

func (*guests) stop(initproto.Stopping) {}

func (*guests) cut(string) {}

func (*guests) ended(int, syscall.WaitStatus) {}

func beGuest(_, _ *os.File) {}

func holdPorts() { os.Exit(failedStatus) }

func sweepNamespace() { os.Exit(failedStatus) }

func visit(*initproto.Plan) error { return errNeedsLinux }

func replaceFiles(*initproto.Plan) error { return errNeedsLinux }

func awaitExit(int) {}

func openTerminal(*initproto.Plan) (master, slave int, err error) { return -1, -1, errNeedsLinux }

func actAsOwner(int) error { return errNeedsLinux }

func openCgroup(*initproto.Plan) error { return nil }

func openThreadCgroups(*initproto.Plan) error { return nil }

func chargeContainer() {}

func chargeRead() {}
