package command

// Teams choose the texts in their jobs, so JSON must not pass on characters that reverse the text or control the terminal.
func Example_invisibleCharactersInJSON() {
	_ = (&app{output: "json"}).show([]string{"left\u202etfel", "\u009b2J", "\U000e0041", "café"}, nil)
	// Output:
	// [
	//   "left\u202etfel",
	//   "\u009b2J",
	//   "\udb40\udc41",
	//   "café"
	// ]
}
