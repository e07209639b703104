//go:build linux

package nemesis

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// faultsPerCommand is how many faults may hit one operation.
	faultsPerCommand = 3
	// operationTime is how long after a fault an operation may take, with all its attempts.
	operationTime = 6 * time.Minute
)

// operation is a command that goes through all machines. An operator runs it again until it succeeds.
type operation struct {
	*game

	// name is the subcommand of `mezzo cluster`.
	name string
	// onStep is called for each line that matches stepLine. It may be nil.
	onStep func()
	// steps counts those lines.
	steps     atomic.Int64
	succeeded atomic.Bool
}

// stepLine matches what the commands print when they begin to work on a machine.
var stepLine = regexp.MustCompile(`^(Sending|Upgrading|Changing|Renewing) `)

// operate repeats an attempt until it succeeds, and causes faults meanwhile. It reports whether an attempt has succeeded in time.
func (o *operation) operate(dice int, attempt func(ctx context.Context) error) bool {
	o.client(func(ctx context.Context) {
		persist(ctx, func() error {
			from, err := o.now(), attempt(ctx)
			o.note("mezzo cluster "+o.name, from, err)
			o.t.Logf("%s an attempt to %s has ended: %v", o.clock(o.now()), o.name, err)
			return err
		})
		o.succeeded.Store(ctx.Err() == nil)
	})
	endPeriods(o.longRounds, o.now()) // however long the command takes, it cuts no agent off
	if struck := o.disturb(&deck{Rand: rand.New(rand.NewPCG(*seed, uint64(dice)))}); struck == 0 && o.succeeded.Load() {
		o.t.Errorf("no fault has hit `mezzo cluster %s`; does stepLine match its output?", o.name)
	}
	if !o.awaitUntil(o.succeeded.Load) {
		o.breach(operationsHold, "`mezzo cluster %s` hasn't succeeded within %s", o.name, operationTime)
	}
	return o.succeeded.Load()
}

// disturb causes one fault at a time, each while the command works on a machine. It returns their number.
func (o *operation) disturb(d *deck) (struck int) {
	for step := 1 + d.Int64N(8); struck < faultsPerCommand; step = o.steps.Load() + 1 {
		if !o.awaitUntil(func() bool { return o.steps.Load() >= step || o.succeeded.Load() }) || o.steps.Load() < step {
			break
		}
		time.Sleep(time.Duration(d.IntN(2000)) * time.Millisecond)
		o.longRounds = append(o.longRounds, sickness{period{o.now() + longRound, forever}, 0})
		o.strike(round{d.draw(fault.suitsCommands)})
		struck++
		if !o.awaitClients() {
			break
		}
		endPeriods(o.longRounds, o.now())
		endPeriods(o.sicknesses, o.now())
		o.sicknesses = append(o.sicknesses, sickness{period{o.now(), forever}, 0})
	}
	return struck
}

// awaitClients waits until the last fault's outages are over. It can't wait for full strength, since the command restarts daemons.
func (o *operation) awaitClients() bool {
	repaired := o.now()
	o.announceRepair()
	return o.await("clients are served", repaired, func(w workload) error {
		switch w.(type) {
		case *web, *proxies, *etcd:
			return w.whole(o.t.Context(), repaired)
		}
		return nil
	})
}

// awaitUntil reports whether a condition comes true within operationTime.
func (o *operation) awaitUntil(condition func() bool) bool {
	for end := o.now() + operationTime; !condition() && o.now() < end; time.Sleep(100 * time.Millisecond) {
		o.reviveAll()
	}
	return condition()
}

func (o *operation) countStep() {
	if o.onStep != nil {
		o.onStep()
	}
	o.steps.Add(1)
}

// run runs the command once, and returns its result in JSON.
func (o *operation) run(ctx context.Context, args ...string) ([]byte, error) {
	cmd := o.admin.command(ctx, slices.Concat([]string{"cluster", o.name, "-o", "json"}, args, paceFlags)...)
	var result bytes.Buffer
	cmd.Stdout, cmd.Dir = &result, o.dir // an upgrade leaves its backup there
	progress, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	var last []string
	for lines := bufio.NewScanner(progress); lines.Scan(); {
		o.t.Logf("%s   %s", o.clock(o.now()), lines.Text())
		last = append(last, lines.Text())
		if stepLine.MatchString(lines.Text()) {
			o.countStep()
			last = nil
		}
	}
	if err := cmd.Wait(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, strings.Join(last, " "))
	}
	return result.Bytes(), nil
}
