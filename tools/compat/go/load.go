// The load generator of the keyed benchmarks: one franz-go producer with its default settings
// (idempotent, acks=all, Snappy) and a linger time of 5 ms. It prints "measuring" when the warm-up
// ends, and then its result as one JSON line. So does the consumer.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type loadJob struct {
	Topic string `json:"topic"`
	// Records per second. With 0, the producer sends as fast as its buffer accepts records.
	Rate        int     `json:"rate"`
	WarmSeconds float64 `json:"warmSeconds"`
	Seconds     float64 `json:"seconds"`
}

const (
	loadKeys       = 100_000
	loadValues     = 4096
	loadValueBytes = 1000
)

func loadValue(random *rand.ChaCha8) []byte {
	value := make([]byte, loadValueBytes)
	random.Read(value)
	return value
}

func runLoad(text string) {
	var job loadJob
	if err := json.Unmarshal([]byte(text), &job); err != nil {
		panic(err)
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(job.Topic), kgo.ProducerLinger(5 * time.Millisecond),
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		panic(err)
	}
	random := rand.NewChaCha8([32]byte{})
	values := make([][]byte, loadValues)
	for i := range values {
		values[i] = loadValue(random)
	}

	seconds := func(value float64) time.Duration { return time.Duration(value * float64(time.Second)) }
	begin := time.Now()
	from := begin.Add(seconds(job.WarmSeconds))
	until := from.Add(seconds(job.Seconds))
	time.AfterFunc(from.Sub(begin), func() { fmt.Println("measuring") })
	var lock sync.Mutex
	var latenciesMs []float64
	var valueBytes int
	var hasResult atomic.Bool
	onAcknowledged := func(record *kgo.Record, err error) {
		if err != nil {
			panic(err)
		}
		// On a starved machine, a short run goes on until its first record is acknowledged.
		if now := time.Now(); now.After(from) && (now.Before(until) || !hasResult.Load()) {
			lock.Lock()
			latenciesMs = append(latenciesMs, now.Sub(record.Timestamp).Seconds()*1000)
			valueBytes += len(record.Value)
			lock.Unlock()
			hasResult.Store(true)
		}
	}
	for i, now := 0, begin; now.Before(until) || !hasResult.Load(); i, now = i+1, time.Now() {
		// Latency runs from the time at which a record was due, so a stalled producer cannot hide it.
		due := now
		if job.Rate > 0 {
			due = begin.Add(seconds(float64(i) / float64(job.Rate)))
			if due.After(now) {
				time.Sleep(max(due.Sub(now), time.Millisecond))
			}
		}
		key := strconv.AppendUint([]byte("user-"), random.Uint64()%loadKeys, 10)
		record := &kgo.Record{Key: key, Value: values[i%loadValues], Timestamp: due}
		client.Produce(context.Background(), record, onAcknowledged)
	}
	lock.Lock()
	slices.Sort(latenciesMs)
	count := len(latenciesMs)
	say(map[string]any{
		"records": count, "bytes": valueBytes, "p50Ms": latenciesMs[count/2], "p99Ms": latenciesMs[count*99/100],
	})
	lock.Unlock()
	if err := client.Flush(context.Background()); err != nil {
		panic(err)
	}
}

// Reads the topic's first `Records` records again and again, each time with a new consumer that has
// franz-go's default settings.
func runReread(text string) {
	var job struct {
		loadJob
		Records int
	}
	if err := json.Unmarshal([]byte(text), &job); err != nil {
		panic(err)
	}
	options := []kgo.Opt{kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(job.Topic)}
	var records, valueBytes int
	read := func(seconds float64) {
		until := time.Now().Add(time.Duration(seconds * float64(time.Second)))
		ctx, cancel := context.WithDeadline(context.Background(), until)
		defer cancel()
		records, valueBytes = 0, 0
		for ctx.Err() == nil {
			client, err := kgo.NewClient(options...)
			if err != nil {
				panic(err)
			}
			for end := records + job.Records; records < end && ctx.Err() == nil; {
				fetches := client.PollFetches(ctx)
				if err := fetches.Err(); err != nil && ctx.Err() == nil {
					panic(err)
				}
				fetches.EachRecord(func(record *kgo.Record) {
					records++
					valueBytes += len(record.Value)
				})
			}
			client.Close()
		}
	}
	read(job.WarmSeconds)
	fmt.Println("measuring")
	read(job.Seconds)
	say(map[string]any{"records": records, "bytes": valueBytes})
}
