package image

// TryOverlay returns an error if a store in a folder can't use the overlay backend. It needs root.
func TryOverlay(folder string) error { return tryOverlay(folder) }
