package runstore

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/agent/record"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// added are the records that differ between the formats.
var added []record.Op

// TestPromisedRecords stores one record of each kind.
func TestPromisedRecords(t *testing.T) {
	dir, options := t.TempDir(), Options{Instance: "instance", Boot: "boot", Strict: true}
	s, _, err := Open(dir, options)
	recorded.Must(t, err)
	recorded.Must(t, s.Append(append(added,
		record.Op{Key: record.FrameworkKey("framework"), Value: recorded.Filled(record.Framework{}).Encode()},
		record.Op{Key: record.TaskKey("framework", "task"), Value: recorded.Filled(record.Task{}).Encode()},
		record.Op{Key: record.UpdateKey("framework", "task", 0), Value: record.Update{Status: []byte("first")}.Encode()},
		record.Op{Key: record.UpdateKey("framework", "task", 1), Value: record.Update{Status: []byte("second")}.Encode()},
		record.Op{Key: record.AckKey("framework", "task"), Value: record.Acknowledged{Count: 1}.Encode()},
		record.Op{Key: record.KillKey("framework", "task"), Value: recorded.Filled(record.Kill{}).Encode()},
		record.Op{Key: record.EpochKey(), Value: recorded.Filled(record.Epoch{}).Encode()},
		record.Op{Key: record.BootKey(), Value: recorded.Filled(record.Boot{}).Encode()},
		record.Op{Key: record.FrameworkKey("deleted"), Value: recorded.Filled(record.Framework{}).Encode()},
	)...))
	recorded.Must(t, s.Append(record.Op{Key: record.FrameworkKey("deleted")}), s.Containers().Put("container", []byte("checkpoint")), s.Close())
	// The first commits had other frames around the records, which no release reads. Of those, only the records are kept.
	released := frameHeader == 12
	if released {
		recorded.SaveFolder(t, "task-records", dir)
	}
	s, found, err := Open(dir, options)
	recorded.Must(t, err, s.Close())
	contents, errs := record.Read(found.Values)
	recorded.Must(t, errs...)
	if released {
		recorded.SaveJSON(t, "task-records", encodable(contents))
	} else {
		recorded.SaveJSON(t, "task-values", found.Values)
	}
}
