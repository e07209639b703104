package client

import (
	"bytes"
	"cmp"
	"runtime"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// An administrator gets the tasks of all tenants, and a tenant can fill its tasks with empty labels, which take over 20 times their size
// once they're decoded. So commands that list tasks cut out what they don't show, before they decode the rest.

// cut says what to remove from a message, by field number. A nil value removes the whole field.
type cut map[protofield.Number]trimmer

// trimmer appends a part of an encoded message to out. If it returns nil, the whole message is removed.
type trimmer interface {
	apply(out, message []byte) ([]byte, error)
}

// onlyLabel trims a Labels message to the first label with this key.
type onlyLabel string

func (key onlyLabel) apply(out, labels []byte) ([]byte, error) {
	encodedKey := protofield.AppendBytes(nil, 1, []byte(key))
	f := protofield.Scan(labels)
	for f.Next() {
		if f.Type == protofield.BytesType && bytes.HasPrefix(f.Value, encodedKey) {
			return append(out, f.Whole...), nil
		}
	}
	return nil, f.Err()
}

var (
	// statusDetails removes labels, network_infos and limitation from a TaskStatus.
	statusDetails = cut{12: nil, 13: cut{1: nil}, 16: nil}
	// taskDetails removes discovery, container, health_check and all labels but the owner from a Task, and applies statusDetails to
	// its statuses.
	taskDetails = cut{8: statusDetails, 11: onlyLabel(team.OwnerLabel), 12: nil, 13: nil, 15: nil}
	// listDetails applies taskDetails to the active, completed and unreachable tasks in a GetTasks.
	listDetails = cut{2: taskDetails, 3: taskDetails, 5: taskDetails}
	// snapshotDetails applies listDetails to a SUBSCRIBED event, and removes its executors.
	snapshotDetails = cut{2: cut{1: cut{1: listDetails, 2: nil}}}
)

// decode decodes a message without the fields in c.
func (c cut) decode(data []byte, into proto.Message) error {
	rest, err := c.apply(nil, data)
	if err != nil {
		return err
	}
	return proto.Unmarshal(rest, into)
}

// apply appends an encoded message to out, without the fields in c.
func (c cut) apply(out, message []byte) ([]byte, error) {
	f := protofield.Scan(message)
	for f.Next() {
		switch inner, found := c[f.Number]; {
		case !found || f.Type != protofield.BytesType:
			out = append(out, f.Whole...)
		case inner != nil:
			content, err := inner.apply(make([]byte, 0, min(len(f.Value), 1<<10)), f.Value)
			if err != nil {
				return nil, err
			}
			if content != nil {
				out = protofield.AppendBytes(out, f.Number, content)
			}
		}
	}
	return out, f.Err()
}

// decodeTasks decodes a GetTasks without the details. It uses all CPUs, because most commands wait for it.
func decodeTasks(data []byte) (all Tasks, err error) {
	pieces := splitFields(data, max(64<<10, len(data)/runtime.GOMAXPROCS(0)))
	parts := make([]master.Response_GetTasks, len(pieces))
	errs := make([]error, len(pieces))
	var decoding sync.WaitGroup
	for i, piece := range pieces {
		decoding.Go(func() { errs[i] = listDetails.decode(piece, &parts[i]) })
	}
	decoding.Wait()
	for i := range parts {
		all.Active = append(all.Active, parts[i].GetTasks()...)
		all.Unreachable = append(all.Unreachable, parts[i].GetUnreachableTasks()...)
		all.Completed = append(all.Completed, parts[i].GetCompletedTasks()...)
	}
	return all, cmp.Or(errs...)
}

// splitFields splits a message at field boundaries into pieces of at least size bytes. Whatever is left goes into the last piece, even
// if it's malformed.
func splitFields(data []byte, size int) (pieces [][]byte) {
	for f := protofield.Scan(data); f.Next() && len(f.Rest()) > 0; {
		if end := len(data) - len(f.Rest()); end >= size {
			pieces, data = append(pieces, data[:end]), f.Rest()
		}
	}
	return append(pieces, data)
}
