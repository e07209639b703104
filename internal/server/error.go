package server

// Error is an error with an HTTP status.
type Error struct {
	Status int
	Text   string
}

// NewError returns an Error.
func NewError(status int, text string) error { return Error{Status: status, Text: text} }

// Error returns the text, without the status.
func (e Error) Error() string { return e.Text }
