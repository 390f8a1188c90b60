// Stands in for the CUDA driver where torch's C++ asks it: the current GPU, streams and contexts.
#include <ATen/detail/CUDAHooksInterface.h>
#include <c10/core/impl/FakeGuardImpl.h>

namespace {

using Guard = c10::impl::FakeGuardImpl<c10::DeviceType::CUDA>;

struct ReadyGpus final : at::CUDAHooksInterface {
  void init() const override {}
  bool isBuilt() const override { return true; }
  bool hasPrimaryContext(c10::DeviceIndex) const override { return true; }
};

}  // namespace

extern "C" {

void replace_driver() {
  static Guard guard;
  static c10::impl::DeviceGuardImplRegistrar registered(c10::DeviceType::CUDA, &guard);
  // torch has no setter for its hooks, so ours are constructed in their place
  new (const_cast<at::CUDAHooksInterface*>(&at::detail::getCUDAHooks())) ReadyGpus;
}

// As in CUDA, each thread has a current GPU of its own, which starts as the first.
int current_gpu() { return Guard::getDeviceIndex(); }
void set_current_gpu(int index) { Guard::setDeviceIndex(index); }
}
