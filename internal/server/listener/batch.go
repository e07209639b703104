package listener

import (
	"bufio"
	"net"
	"sync"
	"time"
)

const (
	// fullRecord is the most data in a TLS record. A longer write is a full record, so another one probably follows.
	fullRecord = 16 << 10
	// batchDelay is how long a full record waits for the next one.
	batchDelay = time.Millisecond
)

// A process has at most this many batches at a time, so clients that don't read can tie up only 4 MiB.
// While all are taken, other connections write each record by itself.
var (
	batchSlots = make(chan struct{}, 32)
	batches    = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 8*fullRecord) }}
)

// Batching returns a connection for TLS to write to. Package tls makes a system call for each record, which takes most of the CPU
// time of a large transfer. This connection holds full records back, and sends several at once.
func Batching(raw net.Conn) net.Conn { return &batchingConn{Conn: raw} }

type batchingConn struct {
	net.Conn

	mu    sync.Mutex
	batch *bufio.Writer // nil unless records are held back
	timer *time.Timer
}

// NetConn returns the underlying connection.
func (c *batchingConn) NetConn() net.Conn { return c.Conn }

// Write implements net.Conn.
func (c *batchingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batch == nil && (len(b) <= fullRecord || !c.beginBatch()) {
		return c.Conn.Write(b)
	}
	n, err := c.batch.Write(b)
	if err != nil || len(b) <= fullRecord {
		err = c.endBatch()
	}
	return n, err
}

func (c *batchingConn) beginBatch() (ok bool) {
	select {
	case batchSlots <- struct{}{}:
	default:
		return false
	}
	c.batch = batches.Get().(*bufio.Writer) //nolint:forcetypeassert // the pool holds nothing else
	c.batch.Reset(c.Conn)
	c.timer = time.AfterFunc(batchDelay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.batch != nil && c.endBatch() != nil {
			_ = c.Close() // the writer doesn't know that records are missing
		}
	})
	return true
}

func (c *batchingConn) endBatch() error {
	c.timer.Stop()
	err := c.batch.Flush()
	c.batch.Reset(nil)
	batches.Put(c.batch)
	c.batch = nil
	<-batchSlots
	return err
}
