// Runs three durable replicas of a counter on hashicorp/raft with BoltDB, and a goroutine for each caller. __main__.py measures
// it, and describes its arguments and its input.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/boltdb/bolt"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func get[Value any](value Value, err error) Value {
	must(err)
	return value
}

type counter struct{ total atomic.Uint64 }

func (c *counter) Apply(entry *raft.Log) any {
	if entry.Type != raft.LogCommand {
		return nil
	}
	return c.total.Add(uint64(entry.Data[0]))
}

func (c *counter) ApplyBatch(entries []*raft.Log) []any {
	replies := make([]any, 0, len(entries))
	for _, entry := range entries {
		replies = append(replies, c.Apply(entry))
	}
	return replies
}

func (c *counter) Snapshot() (raft.FSMSnapshot, error) { return frozen(c.total.Load()), nil }

func (c *counter) Restore(source io.ReadCloser) error {
	var total uint64
	_, err := fmt.Fscan(source, &total)
	c.total.Store(total)
	return err
}

type frozen uint64

func (total frozen) Persist(sink raft.SnapshotSink) error {
	get(fmt.Fprintln(sink, uint64(total)))
	return sink.Close()
}

func (frozen) Release() {}

func start(own raft.Server, members raft.Configuration, directory string, state *counter) *raft.Raft {
	options := raft.DefaultConfig()
	options.LocalID = own.ID
	options.LogLevel = "ERROR"
	options.MaxAppendEntries = 1024
	// With the defaults, a busy machine would depose the leader.
	options.HeartbeatTimeout = 2 * time.Second
	options.ElectionTimeout = 2 * time.Second
	options.LeaderLeaseTimeout = 2 * time.Second

	must(os.Mkdir(directory, 0o700))
	// A large map needn't be replaced while the file grows.
	file := raftboltdb.Options{Path: filepath.Join(directory, "log"), BoltOptions: &bolt.Options{InitialMmapSize: 1 << 30}}
	store := get(raftboltdb.New(file))
	entries := get(raft.NewLogCache(16384, store))
	snapshots := get(raft.NewFileSnapshotStore(directory, 1, io.Discard))
	transport := get(raft.NewTCPTransport(string(own.Address), nil, 3, 10*time.Second, io.Discard))
	must(raft.BootstrapCluster(options, entries, store, snapshots, transport, members))
	return get(raft.NewRaft(options, state, entries, store, snapshots, transport))
}

func awaitLeader(replicas []*raft.Raft) *raft.Raft {
	for ; ; time.Sleep(10 * time.Millisecond) {
		for _, replica := range replicas {
			if replica.State() == raft.Leader {
				must(replica.Barrier(0).Error())
				return replica
			}
		}
	}
}

func main() {
	if len(os.Args) != 6 {
		log.Fatal("usage: hashicorp write|read BYTES CALLERS DIRECTORY PORT")
	}
	isReading := os.Args[1] == "read"
	size, callers, port := get(strconv.Atoi(os.Args[2])), get(strconv.Atoi(os.Args[3])), get(strconv.Atoi(os.Args[5]))
	// Three processes would have this many threads.
	runtime.GOMAXPROCS(3 * runtime.NumCPU())
	debug.SetGCPercent(400)

	var members raft.Configuration
	var states [3]counter
	for number := range states {
		address := fmt.Sprint("127.0.0.1:", port+number)
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)})
	}
	var replicas []*raft.Raft
	for number, member := range members.Servers {
		replicas = append(replicas, start(member, members, filepath.Join(os.Args[4], strconv.Itoa(number)), &states[number]))
	}
	leader := awaitLeader(replicas)

	var acknowledged atomic.Uint64
	var isEnding atomic.Bool
	var active sync.WaitGroup
	command := append([]byte{1}, bytes.Repeat([]byte{0x5A}, size-1)...)
	active.Add(callers)
	for caller := 0; caller < callers; caller++ {
		go func() {
			defer active.Done()
			for !isEnding.Load() {
				if isReading {
					must(leader.VerifyLeader().Error())
				} else {
					must(leader.Apply(command, 0).Error())
				}
				acknowledged.Add(1)
			}
		}()
	}

	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		fmt.Println(acknowledged.Load())
	}
	isEnding.Store(true)
	active.Wait()
	// The benchmark ends a program whose counters stay wrong.
	for number := range states {
		for !isReading && states[number].total.Load() != acknowledged.Load() {
			time.Sleep(10 * time.Millisecond)
		}
	}
}
