#if RocksDB
import RaftCRocksDB

// The format of table files, and what a database keeps of them in memory.

extension RocksDatabase {
  /// The kinds of table files.
  enum SSTFileKind {
    /// A file that may stay. Its index and filter come in parts, which the cache holds, so that they take no more memory
    /// as the data grows.
    ///
    /// Counter-example to `cache_index_and_filter_blocks`: a file of version 0.4 has one index of megabytes, and every read
    /// that misses the cache loads it.
    case lasting
    /// One of the files that wait for a compaction. Every read asks each of them, which takes half the time with a
    /// whole filter in memory.
    case recent
    /// A file that holds a value of many megabytes.
    case longValue
  }

  /// Sets the format of table files.
  static func setTables(of options: OpaquePointer, kind: SSTFileKind) {
    let table = rocksdb_block_based_options_create()
    // Nodes send each other these files, so all versions of the library must write what 7.8 reads.
    // Counter-example to its defaults: a leader built with 9.9 sends format 6, and the follower stops.
    let (format, xxh3): (Int32, CChar) = (5, 4)
    rocksdb_block_based_options_set_format_version(table, format)
    rocksdb_block_based_options_set_checksum(table, xxh3)
    rocksdb_options_set_compression(options, Int32(rocksdb_snappy_compression))
    // End a block before a long value, so that reading the keys before it doesn't load it.
    rocksdb_block_based_options_set_block_size_deviation(table, 99)
    switch kind {
    case .recent:
      // Neighbors in the index share their prefix. Counter-example to whole keys: with 300 bytes each, every file that waits
      // for a compaction takes a megabyte of memory.
      rocksdb_block_based_options_set_index_block_restart_interval(table, 4)
    case .longValue:
      // Compressing would take another copy of the value.
      rocksdb_options_set_compression(options, Int32(rocksdb_no_compression))
      // A hundredth of this is less than any pair, so that no neighbor shares the value's block.
      rocksdb_block_based_options_set_block_size(table, 1_024)
      // The index has the first key of each block, so that a seek doesn't load the block after it. Counter-example:
      // the value is all that the file holds, and every scan of lower keys reads it. In other files, such an index
      // could take too much memory, because members of collections are keys.
      let withFirstKeys: Int32 = 3
      rocksdb_block_based_options_set_index_type(table, withFirstKeys)
    case .lasting:
      rocksdb_block_based_options_set_index_type(
        table, Int32(rocksdb_block_based_table_index_type_two_level_index_search))
      rocksdb_block_based_options_set_partition_filters(table, 1)
      // The library takes the deviation above off this size too, so a part has 2 KiB of the filter. Counter-example to
      // naming that size: parts hold a few keys each, and their overhead fills the cache.
      rocksdb_block_based_options_set_metadata_block_size(table, 100 * 2_048)
      // Neighbors in an index share their prefix. Longer runs of them would slow down each search.
      rocksdb_block_based_options_set_index_block_restart_interval(table, 8)
    }
    // With ten bits for each key, one of twenty new files would make every fifth read load a block in vain.
    let bits: Double = kind == .recent ? 16 : 10
    rocksdb_block_based_options_set_filter_policy(table, rocksdb_filterpolicy_create_bloom_full(bits))
    rocksdb_options_set_block_based_table_factory(options, table)
    rocksdb_block_based_options_destroy(table)
  }

  /// Gives the tables a cache of blocks.
  ///
  /// It has a single shard. By default there are up to 64, and a value of 1 MB fits into none of them. Blocks that were
  /// read only once can claim just an eighth of it. Counter-example to the default of half: they push out the indexes and
  /// filters of ten million keys, and a lookup reads 1.6 blocks instead of one.
  static func setCache(of options: OpaquePointer, bytes: Int, _ path: String) throws(StoreError) {
    // The library would read a decimal point by the program's locale.
    let cache = "capacity=\(bytes);num_shard_bits=0;high_pri_pool_ratio=875e-3"
    try set("block_based_table_factory={block_cache={\(cache)}}", in: options, path)
  }

  /// Makes the library read all parts of a file's filter when it opens the file, and keep few files open.
  ///
  /// Counter-example to only scanning: no scan reads a filter, so a file with a damaged one passes the check, and stops the
  /// node that opens it later.
  static func loadFilters(with options: OpaquePointer, _ path: String) throws(StoreError) {
    let text = "max_open_files=20;block_based_table_factory={metadata_cache_options={partition_pinning=kAll}}"
    try set(text, in: options, path)
  }
}
#endif
