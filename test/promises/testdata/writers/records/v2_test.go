//go:build v2

package runstore

import (
	"github.com/mezzo-cluster/mezzo/host/agent/record"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func init() {
	added = []record.Op{
		{Key: record.ExecutorKey("framework", "executor"), Value: recorded.Filled(record.Executor{}).Encode()},
		{Key: record.ContainerKey("container"), Value: recorded.Filled(record.Container{ID: "container"}).Encode()},
	}
}

// encodable gives the executors texts as keys, which JSON needs.
func encodable(c record.Contents) any {
	executors := map[string]record.Executor{}
	for id, e := range c.Executors {
		executors[id.Framework+"/"+id.ID] = e
	}
	return struct {
		record.Contents
		Executors map[string]record.Executor
	}{c, executors}
}
