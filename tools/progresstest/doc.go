// Package progresstest is empty: its cases are in package handlertest.
package progresstest
