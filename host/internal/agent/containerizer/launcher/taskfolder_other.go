//go:build !linux

package launcher

// thisInstant returns nothing, because only Linux copies a task's folders.
func thisInstant() instant { return instant{} }
