// Package proc starts processes that outlive their parent, and finds them again without mistaking another process for them. The agent and
// the runtimes share it. On Windows, it's nearly empty.
package proc
