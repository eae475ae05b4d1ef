# With the argument `push`, queues a job for each key on standard input, and prints the key. When Sidekiq loads this
# file, it runs the jobs, which set the keys. PORTS has the ports of all nodes, separated by commas.
require "sidekiq"

sentinels = ENV.fetch("PORTS").split(",").map { |port| { host: "127.0.0.1", port: port.to_i } }
redis = { url: "redis://mymaster", role: :master, sentinels: sentinels }
Sidekiq.logger.level = Logger::FATAL
Sidekiq.configure_server { |config| config.redis = redis }
Sidekiq.configure_client { |config| config.redis = redis }
Redis.silence_deprecations = true

def insist
  yield
rescue Redis::BaseError
  sleep 0.02
  retry
end

class Note
  include Sidekiq::Worker

  def perform(key)
    insist { Sidekiq.redis { |redis| redis.set(key, 1) } }
  end
end

if ARGV == ["push"]
  $stdout.sync = true
  $stdin.each_line(chomp: true) do |key|
    insist { Note.perform_async(key) }
    puts key
  end
end
