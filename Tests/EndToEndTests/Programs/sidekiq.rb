# With the argument `push`, adds jobs. When Sidekiq loads this file, it runs them, and the first attempt of job 0 fails.
require "sidekiq"

Sidekiq.options[:poll_interval_average] = 0.1

class Note
  include Sidekiq::Worker
  sidekiq_options queue: ENV.fetch("QUEUE")
  sidekiq_retry_in { 1 }

  def perform(number)
    Sidekiq.redis do |redis|
      raise "first attempt" if number.zero? && redis.incr("#{ENV['QUEUE']}:attempts") == 1
      redis.rpush("#{ENV['QUEUE']}:done", number)
    end
  end
end

if ARGV == ["push"]
  20.times { |number| Note.perform_async(number) }
  Note.perform_in(0.5, 20)
end
