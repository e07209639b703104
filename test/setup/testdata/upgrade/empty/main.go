// Command empty stands for a program of another architecture.
package main

func main() {}
