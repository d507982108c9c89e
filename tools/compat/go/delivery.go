// The load generator of the delivery benchmarks: franz-go producers and consumer groups together.
// It stays connected, reads one step per line from standard input, and prints each step's result as
// one JSON line. Latency runs from the time at which a record was due until a consumer receives it.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type deliveryJob struct {
	Topic     string `json:"topic"`
	Producers int    `json:"producers"`
	LingerMs  int    `json:"lingerMs"`
	Groups    int    `json:"groups"`
	Members   int    `json:"members"`
	// Consumers commit after each poll, instead of every five seconds.
	CommitsEachPoll bool `json:"commitsEachPoll"`
}

// A step ends early once the producers are this far behind their schedule.
const deliveryLateMax = 2 * time.Second

// The latencies of one step, in milliseconds.
type latencies struct {
	lock   sync.Mutex
	values []float64
}

// A value begins with the time at which it was due, because timestamps have only milliseconds.
func (all *latencies) add(record *kgo.Record) {
	if len(record.Value) < 8 {
		return // This record tested whether the new topic accepts writes.
	}
	due := time.Unix(0, int64(binary.BigEndian.Uint64(record.Value)))
	all.lock.Lock()
	defer all.lock.Unlock()
	all.values = append(all.values, time.Since(due).Seconds()*1000)
}

// Waits for `count` values, removes them, and returns them in ascending order.
func (all *latencies) take(count int) []float64 {
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); {
		all.lock.Lock()
		values := all.values
		if len(values) >= count {
			all.values = nil
			all.lock.Unlock()
			slices.Sort(values)
			return values
		}
		all.lock.Unlock()
		time.Sleep(5 * time.Millisecond)
	}
	panic("not all records have arrived")
}

func quantile(sorted []float64, share float64) float64 {
	return sorted[int(share*float64(len(sorted)-1))]
}

func deliveryClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(bootstrap))...)
	if err != nil {
		panic(err)
	}
	return client
}

func consumeDeliveries(job deliveryJob, group int, delivered *latencies) {
	client := deliveryClient(kgo.ConsumeTopics(job.Topic), kgo.ConsumerGroup(fmt.Sprint(job.Topic, "-", group)))
	for {
		client.PollFetches(context.Background()).EachRecord(delivered.add)
		if job.CommitsEachPoll {
			// A commit can fail while the members are still joining.
			if err := client.CommitUncommittedOffsets(context.Background()); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
	}
}

func runDelivery(text string) {
	var job deliveryJob
	if err := json.Unmarshal([]byte(text), &job); err != nil {
		panic(err)
	}
	var acknowledged, delivered latencies
	for i := range job.Groups * job.Members {
		go consumeDeliveries(job, i/job.Members, &delivered)
	}
	producers := make([]*kgo.Client, job.Producers)
	for i := range producers {
		linger := time.Duration(job.LingerMs) * time.Millisecond
		producers[i] = deliveryClient(kgo.DefaultProduceTopic(job.Topic), kgo.ProducerLinger(linger))
	}
	onAcknowledged := func(record *kgo.Record, err error) {
		if err != nil {
			panic(err)
		}
		acknowledged.add(record)
	}
	random := rand.NewChaCha8([32]byte{})
	var step struct{ Rate, Seconds float64 }
	for steps := json.NewDecoder(os.Stdin); steps.Decode(&step) == nil; {
		begin, sent := time.Now(), 0
		for ; sent < int(step.Rate*step.Seconds); sent++ {
			due := begin.Add(time.Duration(float64(sent) / step.Rate * float64(time.Second)))
			if early := time.Until(due); early > 0 {
				time.Sleep(max(early, time.Millisecond))
			} else if -early > deliveryLateMax {
				break
			}
			value := loadValue(random)
			binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
			key := strconv.AppendUint([]byte("user-"), random.Uint64()%loadKeys, 10)
			producers[sent%len(producers)].Produce(context.Background(), &kgo.Record{Key: key, Value: value}, onAcknowledged)
		}
		result := map[string]any{"records": sent, "producerP99Ms": quantile(acknowledged.take(sent), 0.99)}
		sorted := delivered.take(sent * job.Groups)
		for name, share := range map[string]float64{"p50Ms": 0.5, "p99Ms": 0.99, "p999Ms": 0.999, "maxMs": 1} {
			result[name] = quantile(sorted, share)
		}
		say(result)
	}
}
