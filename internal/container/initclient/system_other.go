//go:build unix && !linux

package initclient

import "os"

// seal returns the path itself, because containers can't reach the program.
func seal(path string, _ System) (string, *os.File, error) { return path, nil, nil }

func calmInit(f func()) { f() }
