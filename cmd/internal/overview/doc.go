// Package overview prints the top-level help of tapedeck and tapedeck-sim: an example, and the commands in groups.
package overview
