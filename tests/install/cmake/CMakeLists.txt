cmake_minimum_required(VERSION 4.4)
project(user C CXX)
find_package(peerexec 0.3 REQUIRED)

add_executable(app ../app.c)
target_link_libraries(app peerexec::peerexec)

add_executable(mergesort ${peerexec_EXAMPLES}/mergesort.cpp)
target_link_libraries(mergesort peerexec::peerexec)
target_compile_features(mergesort PRIVATE cxx_std_17)
