//go:build unix && !linux

package initclient

import "os"

// seal returns path unchanged. No copy is needed on these systems, because containers can't reach the program.
func seal(path string, _ System) (string, *os.File, error) { return path, nil, nil }

func calmInit(f func()) { f() }
