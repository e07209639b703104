// Command collector runs the OpenTelemetry Collector's OTLP receiver at a given address. It appends each request's logs
// to a file, as one line of OTLP JSON. It's a separate module, so that Mezzo doesn't depend on the Collector.
package main

import (
	"context"
	"fmt"
	"os"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/consumer"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/receiver"
	"go.opentelemetry.io/collector/receiver/otlpreceiver"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: collector ADDRESS FILE")
		os.Exit(2)
	}
	if err := start(context.Background(), os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "collector:", err)
		os.Exit(1)
	}
	select {}
}

func start(ctx context.Context, address, file string) error {
	out, err := appender(file)
	if err != nil {
		return err
	}
	factory := otlpreceiver.NewFactory()
	config := factory.CreateDefaultConfig()
	text := map[string]any{"protocols": map[string]any{"http": map[string]any{"endpoint": address}}}
	if err := confmap.NewFromStringMap(text).Unmarshal(config); err != nil {
		return err
	}
	settings := receiver.Settings{ID: component.NewID(factory.Type()), TelemetrySettings: componenttest.NewNopTelemetrySettings()}
	r, err := factory.CreateLogs(ctx, settings, config, out)
	if err != nil {
		return err
	}
	return r.Start(ctx, componenttest.NewNopHost())
}

func appender(file string) (consumer.Logs, error) {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	return consumer.NewLogs(func(_ context.Context, logs plog.Logs) error {
		line, err := new(plog.JSONMarshaler).MarshalLogs(logs)
		if err == nil {
			_, err = f.Write(append(line, '\n'))
		}
		return err
	})
}
