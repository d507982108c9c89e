// Usage: driver URL STEPS. See ../clients.suite.ts for the steps and their results.
// franz-go frames the data and leaves its encoding to the program. Here n is always below 64.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/sr"
)

type step struct {
	Format sr.SchemaType
	Schema string
	Topic  string
	N      int
	Hex    string
	// franz-go leaves the numbering of messages to the program too.
	Indexes []int
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func write(ctx context.Context, client *sr.Client, s step) any {
	subject := s.Topic + "-value"
	schema := sr.Schema{Schema: s.Schema, Type: s.Format}
	created := must(client.CreateSchema(ctx, subject, schema))
	found := must(client.LookupSchema(ctx, subject, schema))
	verdict := must(client.CheckCompatibility(ctx, subject, -1, schema))
	level := client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull}, subject)[0]
	if found.ID != created.ID || !verdict.Is || must(level.Level, level.Err) != sr.CompatFull {
		log.Fatalf("unexpected responses: %v %v %v %v", created, found, verdict, level)
	}
	var index []int
	payload := []byte(fmt.Sprintf(`{"n":%d}`, s.N))
	switch s.Format {
	case sr.TypeAvro:
		payload = []byte{byte(2 * s.N)}
	case sr.TypeProtobuf:
		index, payload = []int{0}, []byte{8, byte(s.N)}
	}
	if s.Indexes != nil {
		index, payload = s.Indexes, nil
	}
	frame := must(new(sr.ConfluentHeader).AppendEncode(nil, created.ID, index))
	return map[string]string{"hex": hex.EncodeToString(append(frame, payload...))}
}

func read(ctx context.Context, client *sr.Client, s step) any {
	var header sr.ConfluentHeader
	id, payload, err := header.DecodeID(must(hex.DecodeString(s.Hex)))
	switch must(client.SchemaByID(ctx, must(id, err))).Type {
	case sr.TypeAvro:
		return payload[0] / 2
	case sr.TypeProtobuf:
		_, message, err := header.DecodeIndex(payload, 1)
		return must(message, err)[1]
	}
	var value struct{ N int }
	err = json.Unmarshal(payload, &value)
	return must(value.N, err)
}

func main() {
	client := must(sr.NewClient(sr.URLs(os.Args[1])))
	var steps []step
	must(0, json.Unmarshal([]byte(os.Args[2]), &steps))
	var results []any
	for _, s := range steps {
		run := read
		if s.Hex == "" {
			run = write
		}
		results = append(results, run(context.Background(), client, s))
	}
	fmt.Println(string(must(json.Marshal(results))))
}
