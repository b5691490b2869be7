// Checks histories of a table with Porcupine. Each line of the input is the history of one group of
// keys, and each line of the output is its verdict: Ok, Illegal, or Unknown after a timeout. The
// argument is a directory, which gets a drawing of each illegal history.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
)

// The values of some keys. An absent key has the empty string.
type values map[string]string

// The Operation of history.ts.
type operation struct {
	Client                    int
	InvokedAt, CompletedAt    float64
	Outcome                   string
	Reads, Conditions, Writes values
}

func (state values) has(wanted values) bool {
	for key, value := range wanted {
		if state[key] != value {
			return false
		}
	}
	return true
}

func step(before, input, _ any) (bool, any) {
	state, op := before.(values), input.(operation)
	if !state.has(op.Reads) {
		return false, state
	}
	if !state.has(op.Conditions) {
		return op.Outcome != "ok", state
	}
	after := maps.Clone(state)
	maps.Copy(after, op.Writes)
	return op.Outcome != "refused", after
}

var model = porcupine.Model{
	Init:              func() any { return values{} },
	Step:              step,
	Equal:             func(a, b any) bool { return a.(values).has(b.(values)) && b.(values).has(a.(values)) },
	DescribeOperation: func(input, _ any) string { return fmt.Sprintf("%+v", input) },
}

func check(group string, operations []operation) porcupine.CheckResult {
	history := make([]porcupine.Operation, len(operations))
	for i, op := range operations {
		history[i] = porcupine.Operation{
			ClientId: op.Client, Input: op,
			Call: int64(op.InvokedAt * 1e6), Return: int64(op.CompletedAt * 1e6),
		}
		// It may take effect at any later time. After all others, that is the same as never.
		if op.Outcome == "unknown" {
			history[i].Return = math.MaxInt64
		}
	}
	result, info := porcupine.CheckOperationsVerbose(model, history, 5*time.Minute)
	if result == porcupine.Illegal && len(os.Args) > 1 {
		if err := porcupine.VisualizePath(model, info, filepath.Join(os.Args[1], group+".html")); err != nil {
			log.Fatal(err)
		}
	}
	return result
}

func main() {
	for input := json.NewDecoder(os.Stdin); ; {
		var history struct {
			Name       string
			Operations []operation
		}
		if err := input.Decode(&history); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		fmt.Println(check(history.Name, history.Operations))
	}
}
