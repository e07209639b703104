package rollout

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// leaseTime is short, because that's how long the next command waits after one was killed. A command that loses its lease
	// can't do harm, since each of its writes checks the lease with compare-and-swap.
	leaseTime  = 12 * time.Second
	renewEvery = leaseTime / 4
)

// Driver changes the machines of a cluster. It holds the lease, so a cluster has only one at a time.
type Driver struct {
	client   *client.Client
	pace     Pace
	progress io.Writer

	lease        clusterfile.Lease
	stopRenewing func()
	// writing keeps a renewal from conflicting with the driver's other writes.
	writing sync.Mutex
}

// Begin takes the lease, and renews it until Close. It refuses if another command is running.
func Begin(ctx context.Context, c *client.Client, pace Pace, progress io.Writer) (*Driver, error) {
	who, err := c.Identity(ctx)
	if err != nil {
		return nil, err
	}
	host, _ := os.Hostname() // only for messages
	by := cmp.Or(who.Principal, "(no name)") + " on " + host
	d := &Driver{client: c, pace: pace, progress: progress, lease: clusterfile.Lease{ID: rand.Text(), By: by}}
	if err := d.takeLease(ctx); err != nil {
		return nil, err
	}
	renewing, cancel := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		for backoff.Sleep(renewing, renewEvery) == nil {
			_ = d.edit(renewing, "", func(*Stored) {}) // the driver's next edit reports an error that lasts
		}
	})
	d.stopRenewing = func() { cancel(); renewer.Wait() }
	return d, nil
}

// takeLease watches another command's lease to see whether it's renewed. That works even if the two clocks differ.
func (d *Driver) takeLease(ctx context.Context) error {
	var seen *clusterfile.Lease
	var lapse time.Time
	return retry(ctx, 2*leaseTime, func(ctx context.Context) error {
		return d.write(ctx, "begin a change of the cluster's file", func(s *Stored) error {
			held := s.Document.Lease
			if held != nil && held.ID != d.lease.ID {
				if seen == nil {
					seen, lapse = held, time.Now().Add(leaseTime)
					d.Say("Checking whether the command of %s is still running.", held.By)
				}
				if held.ID != seen.ID || !held.Until.Equal(seen.Until) {
					return finalError{fmt.Errorf("%s is changing the cluster; try again when that command has ended", held.By)}
				}
				if time.Now().Before(lapse) {
					return fmt.Errorf("%s holds the lease", held.By)
				}
			}
			s.Document.Lease = d.renewedLease()
			return nil
		})
	})
}

func (d *Driver) renewedLease() *clusterfile.Lease {
	return &clusterfile.Lease{ID: d.lease.ID, By: d.lease.By, Until: time.Now().Add(leaseTime)}
}

// Close removes the proposal, and gives up the lease, even if ctx has ended.
func (d *Driver) Close(ctx context.Context) {
	d.stopRenewing()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseTime)
	defer cancel()
	// After an error, the lease lapses.
	_ = d.edit(ctx, "end a change of the cluster's file", func(s *Stored) { s.Document.Lease, s.Document.Proposal = nil, nil })
}

// errLeaseLost means that another command drives the cluster now.
var errLeaseLost = errors.New("another command has taken over, since this one couldn't renew its lease; see `mezzo cluster history`")

// CheckLease returns an error if another command has taken over, as after a laptop's sleep. Call and Send check that themselves.
func (d *Driver) CheckLease(ctx context.Context) error {
	var doc clusterfile.Document
	if _, err := readDocument(ctx, d.client, replica.ClusterFile, &doc); err != nil {
		return err
	}
	return d.checkHolder(doc)
}

func (d *Driver) checkHolder(doc clusterfile.Document) error {
	if doc.Lease == nil || doc.Lease.ID != d.lease.ID {
		return Final(errLeaseLost)
	}
	return nil
}

// edit changes the documents. It may call change several times, also on its own result.
func (d *Driver) edit(ctx context.Context, note string, change func(*Stored)) error {
	return d.Retry(ctx, func(ctx context.Context) error {
		return d.write(ctx, note, func(s *Stored) error {
			if err := d.checkHolder(s.Document); err != nil {
				return err
			}
			s.Document.Lease = d.renewedLease()
			change(s)
			return nil
		})
	})
}

// write changes the cluster's file and its history at once. Without a note, it's a renewal, which doesn't need the history.
func (d *Driver) write(ctx context.Context, note string, change func(*Stored) error) (err error) {
	d.writing.Lock()
	defer d.writing.Unlock()
	var s Stored
	file := document.Change{Key: replica.ClusterFile, Audience: document.Cluster}
	history := document.Change{Key: replica.ClusterHistory, Audience: document.Masters}
	if file.Replaces, err = readDocument(ctx, d.client, file.Key, &s.Document); err == nil && note != "" {
		history.Replaces, err = readDocument(ctx, d.client, history.Key, &s.History)
	}
	if err != nil {
		return err
	}
	before := string(encode(s.History))
	if err := change(&s); err != nil {
		return err
	}
	file.Data, history.Data = encode(s.Document), encode(s.History)
	changes := []document.Change{file}
	if string(history.Data) != before {
		changes = append(changes, history)
	}
	if _, err := (replica.Client{Masters: d.client.Client}).Write(ctx, note, changes...); err != nil {
		return fmt.Errorf("write the cluster's file: %w", err)
	}
	return nil
}

// Client returns the driver's connection to the masters.
func (d *Driver) Client() *client.Client { return d.client }

// Pace returns how fast the driver goes.
func (d *Driver) Pace() Pace { return d.pace }

// Say prints a line of progress.
func (d *Driver) Say(format string, args ...any) {
	fmt.Fprintln(d.progress, cli.Escape(fmt.Sprintf(format, args...)))
}
