package plugintest

import (
	"context"
	"crypto/rand"
	"strings"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk/logger"
	loggerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/logger/v1"
)

func loggerChecks() []check {
	const read = "docs/reference/wire.md#loggers"
	return []check{
		{
			name: "write and close", run: checkOutputs, read: read,
			says: "Write accepts up to 256 KiB of any bytes for both streams. Close succeeds, also for unknown containers and a second time.",
		},
		{
			name: "kill and continue", run: checkLoggerRestart, read: read,
			says: "A new process accepts output from the middle of a stream, also bytes that the process before it has received.",
		},
		concurrently((*bench).logging, read),
	}
}

func newLogged() *loggerv1.Container {
	return &loggerv1.Container{Id: "kit-" + rand.Text(), Agent: "kit", Framework: "kit", Executor: "kit", Task: "kit", Role: "*"}
}

func probeLogger(ctx context.Context, conn grpc.ClientConnInterface) error {
	_, err := loggerv1.NewLoggerServiceClient(conn).Close(ctx, &loggerv1.CloseRequest{Container: newLogged()})
	return err
}

func (p *plugin) writeLog(c *loggerv1.Container, stream string, offset int64, data string) {
	ctx, cancel := p.bench.call()
	defer cancel()
	r := &loggerv1.WriteRequest{Container: c, Stream: stream, Offset: offset, Data: []byte(data)}
	if _, err := loggerv1.NewLoggerServiceClient(p.conn).Write(ctx, r); err != nil {
		p.bench.errorf("Write of %d bytes to %s at offset %d: %v", len(data), stream, offset, err)
	}
}

func (p *plugin) closeLog(c *loggerv1.Container) {
	ctx, cancel := p.bench.call()
	defer cancel()
	if _, err := loggerv1.NewLoggerServiceClient(p.conn).Close(ctx, &loggerv1.CloseRequest{Container: c}); err != nil {
		p.bench.errorf("Close: %v", err)
	}
}

func checkOutputs(b *bench) {
	p, c := b.ready(b.dataDir()), newLogged()
	p.writeLog(c, logger.Stdout, 0, strings.Repeat("x", logger.MaxData))
	p.writeLog(c, logger.Stderr, 0, "a line\n\n\x00\xff\x1b[0m and half a line")
	p.closeLog(c)
	p.closeLog(c)
}

func checkLoggerRestart(b *bench) {
	dir, c := b.dataDir(), newLogged()
	p := b.ready(dir)
	p.writeLog(c, logger.Stdout, 0, "one\ntwo\n")
	p.kill()
	p = b.ready(dir)
	p.writeLog(c, logger.Stdout, 4, "two\nthree\n")
	p.closeLog(c)
}

// logging uses a logger for one container.
func (b *bench) logging() (*plugin, func()) {
	p := b.ready(b.dataDir())
	return p, func() {
		c := newLogged()
		p.writeLog(c, logger.Stdout, 0, "hello\n")
		p.closeLog(c)
	}
}
