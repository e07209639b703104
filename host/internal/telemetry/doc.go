// Package telemetry has a daemon's log and its traces. It imports internal/server/journal, and OpenTelemetry's API but not its SDK.
package telemetry
