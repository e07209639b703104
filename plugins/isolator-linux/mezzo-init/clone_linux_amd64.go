package main

// sharesMemory says that cloneAndRun works with CLONE_VM.
const sharesMemory = true

// cloneAndRun calls clone or clone3, and runs the script in the child. It returns the child's ID, or a negated error number. It's in
// assembly because Go code can't continue on another stack.
func cloneAndRun(call, first, second uintptr, s *script) int

//go:nosplit
//go:norace
func runScript(s *script) { s.run() } //nolint:unused // cloneAndRun calls it
