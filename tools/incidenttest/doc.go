// Package incidenttest is empty: its cases are in package handlertest.
package incidenttest
