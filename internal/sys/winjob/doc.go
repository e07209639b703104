// Package winjob starts processes in the job objects of Windows, and limits, measures and ends them. It's empty on other systems.
// mezzo-init uses it, so it imports only the standard library and x/sys.
package winjob
