// Package proc starts processes that outlive their parent, and finds them again later without being fooled by a reused
// PID. The agent and the runtimes share the package. On Windows, it's nearly empty.
package proc
