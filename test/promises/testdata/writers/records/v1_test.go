//go:build !v2

package runstore

import (
	"github.com/mezzo-cluster/mezzo/host/agent/record"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func init() {
	added = []record.Op{{Key: record.SandboxKey("ended"), Value: recorded.Filled(record.Sandbox{Container: "ended"}).Encode()}}
}

func encodable(c record.Contents) any { return c }
