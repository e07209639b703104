package strangers

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// uploader is a listener whose clients send faster than the server reads. host is the address of the next one.
type uploader struct {
	net.Listener

	host *string
}

func (u uploader) Accept() (net.Conn, error) { return upload{host: *u.host}, nil }

type upload struct {
	net.Conn

	host string
}

func (upload) Read(b []byte) (int, error) { return len(b), nil }
func (u upload) RemoteAddr() net.Addr     { return &net.TCPAddr{IP: net.ParseIP(u.host)} }

func TestReadsTakeTurnsBySource(t *testing.T) { //nolint:paralleltest // it changes GOMAXPROCS
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const uploads, pieces = 200, 50
	var (
		host        string
		read, place atomic.Int64
		readers     sync.WaitGroup
	)
	l, begin := ReadInTurns(uploader{host: &host}, false), make(chan struct{})
	for n := range uploads {
		bystander := n == uploads/2
		if host = "192.0.2.1"; bystander {
			host = "192.0.2.2"
		}
		conn, _ := l.Accept()
		readers.Go(func() {
			<-begin
			for range pieces {
				_, _ = conn.Read(make([]byte, 4<<10))
				read.Add(1)
			}
			if bystander {
				place.Store(read.Load())
			}
		})
	}
	close(begin)
	if readers.Wait(); place.Load() > uploads*pieces/4 {
		t.Errorf("another source's upload ends after piece %d of %d", place.Load(), read.Load())
	}
}
