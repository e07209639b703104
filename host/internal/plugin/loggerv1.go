package plugin

import (
	"context"

	contract "github.com/mezzo-cluster/mezzo/sdk/logger"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/loggerconv"
	loggerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/logger/v1"
)

// Logger calls a logger plugin. While the plugin is down, calls fail at once. It is safe for concurrent use.
type Logger struct {
	plugin *Plugin
	client loggerv1.LoggerServiceClient
}

// NewLogger returns the Logger of a plugin of kind logger.
func NewLogger(p *Plugin) *Logger { return &Logger{p, loggerv1.NewLoggerServiceClient(p.Conn())} }

// Write sends a piece of a container's output.
func (l *Logger) Write(ctx context.Context, r contract.WriteRequest) error {
	_, err := l.client.Write(ctx, loggerconv.WriteRequestToProto(r))
	return l.plugin.Wrap(err)
}

// Close says that a container has no more output.
func (l *Logger) Close(ctx context.Context, r contract.CloseRequest) error {
	_, err := l.client.Close(ctx, loggerconv.CloseRequestToProto(r))
	return l.plugin.Wrap(err)
}
