package listener

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/synctest"
)

type countingConn struct {
	net.Conn

	writes int
}

func (c *countingConn) Write(b []byte) (int, error) {
	c.writes++
	return c.Conn.Write(b)
}

func TestBatchesArriveWhole(t *testing.T) { //nolint:paralleltest // all connections share the batches
	const full = fullRecord + 22
	for name, c := range map[string]struct {
		records []int
		writes  int
	}{
		"short records aren't held":   {[]int{1, 100, fullRecord}, 3},
		"a short record ends a batch": {[]int{full, full, full, 9}, 1},
		"the last record is full":     {[]int{9, full, full}, 2},
		"more than one batch":         {[]int{full, full, full, full, full, full, full, full, full, 9}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			raw := &countingConn{Conn: near}
			var records [][]byte
			for n, size := range c.records {
				records = append(records, bytes.Repeat([]byte{byte(n)}, size))
			}
			go func() {
				conn := Batching(raw)
				for _, record := range records {
					if n, err := conn.Write(record); n != len(record) || err != nil {
						t.Errorf("%s: wrote %d of %d bytes: %v", name, n, len(record), err)
					}
				}
			}()
			want := bytes.Join(records, nil)
			got := make([]byte, len(want))
			_, err := io.ReadFull(far, got)
			synctest.Wait()
			if err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: other bytes have arrived, or too few: %v", name, err)
			}
			if raw.writes != c.writes || len(batchSlots) > 0 {
				t.Errorf("%s: %d writes, want %d; %d batches are left", name, raw.writes, c.writes, len(batchSlots))
			}
		})
	}
}

func TestBatchesOfStalledClientsAreLimited(t *testing.T) { //nolint:paralleltest // all connections share the batches
	synctest.Test(t, func(t *testing.T) {
		held := make(chan error, 2*cap(batchSlots))
		for range cap(held) {
			near, far := net.Pipe()
			defer far.Close()
			go func() {
				_, err := Batching(near).Write(make([]byte, fullRecord+1))
				held <- err
			}()
		}
		synctest.Wait()
		if len(held) != cap(batchSlots) {
			t.Errorf("%d records are held back, want %d", len(held), cap(batchSlots))
		}
		t.Cleanup(func() { synctest.Sleep(2 * batchDelay) })
	})
	if len(batchSlots) > 0 {
		t.Errorf("%d batches are left after their clients have hung up", len(batchSlots))
	}
}
