// The load generator of the keyed benchmarks: one franz-go producer with its default settings
// (idempotent, acks=all, Snappy) and a linger time of 5 ms. It prints "measuring" when the warm-up
// ends, and then its result as one JSON line. So does the consumer.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type loadJob struct {
	Topic string `json:"topic"`
	// Records per second. With 0, the producer sends as fast as its buffer accepts records.
	Rate int `json:"rate"`
	// Without a codec, values are random bytes, which franz-go sends uncompressed. With a codec,
	// they are JSON.
	Codec       string  `json:"codec"`
	WarmSeconds float64 `json:"warmSeconds"`
	Seconds     float64 `json:"seconds"`
}

const (
	loadKeys       = 100_000
	loadValues     = 4096
	loadValueBytes = 1000
)

var loadCodecs = map[string]kgo.CompressionCodec{
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

func loadValue(random *rand.ChaCha8, isJSON bool) []byte {
	value := make([]byte, loadValueBytes)
	if !isJSON {
		random.Read(value)
		return value
	}
	value = append(value[:0], `{"views":[`...)
	pages := []string{"/", "/cart", "/checkout", "/search", "/products/shoes", "/products/books"}
	for len(value) < loadValueBytes-60 {
		n := random.Uint64()
		value = fmt.Appendf(value, `{"id":"%x","type":"page_view","user":"user-%d","page":%q,"durationMs":%d},`,
			n>>32, n%loadKeys, pages[n%uint64(len(pages))], n>>8%5000)
	}
	return append(value[:len(value)-1], "]}"...)
}

func runLoad(text string) {
	var job loadJob
	if err := json.Unmarshal([]byte(text), &job); err != nil {
		panic(err)
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic(job.Topic), kgo.ProducerLinger(5 * time.Millisecond),
	}
	if job.Codec != "" {
		options = append(options, kgo.ProducerBatchCompression(loadCodecs[job.Codec]))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		panic(err)
	}
	random := rand.NewChaCha8([32]byte{})
	values := make([][]byte, loadValues)
	for i := range values {
		values[i] = loadValue(random, job.Codec != "")
	}

	seconds := func(value float64) time.Duration { return time.Duration(value * float64(time.Second)) }
	begin := time.Now()
	from := begin.Add(seconds(job.WarmSeconds))
	until := from.Add(seconds(job.Seconds))
	time.AfterFunc(from.Sub(begin), func() { fmt.Println("measuring") })
	var lock sync.Mutex
	var latenciesMs []float64
	var valueBytes int
	onAcknowledged := func(record *kgo.Record, err error) {
		if err != nil {
			panic(err)
		}
		if now := time.Now(); now.After(from) && now.Before(until) {
			lock.Lock()
			latenciesMs = append(latenciesMs, now.Sub(record.Timestamp).Seconds()*1000)
			valueBytes += len(record.Value)
			lock.Unlock()
		}
	}
	for i, now := 0, begin; now.Before(until); i, now = i+1, time.Now() {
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
	if count == 0 {
		panic("no record was acknowledged")
	}
	say(map[string]any{
		"records": count, "bytes": valueBytes, "p50Ms": latenciesMs[count/2], "p99Ms": latenciesMs[count*99/100],
	})
	lock.Unlock()
	if err := client.Flush(context.Background()); err != nil {
		panic(err)
	}
}

// Reads the topic's first `Records` records again and again, each time with a new consumer that has
// franz-go's default settings, unless the job has others.
func runReread(text string) {
	var job struct {
		loadJob
		Records                            int
		MinBytes, MaxBytes, PartitionBytes int32
		IsCommitted                        bool
		ClientID                           string
	}
	if err := json.Unmarshal([]byte(text), &job); err != nil {
		panic(err)
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap), kgo.ConsumeTopics(job.Topic), kgo.ClientID(cmp.Or(job.ClientID, "kgo")),
		kgo.FetchMinBytes(max(1, job.MinBytes)), kgo.FetchMaxBytes(cmp.Or(job.MaxBytes, 50<<20)),
		kgo.FetchMaxPartitionBytes(cmp.Or(job.PartitionBytes, 1<<20)),
	}
	if job.IsCommitted {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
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
